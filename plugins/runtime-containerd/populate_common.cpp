// Descriptors, errors, and an eventfd.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/populate_common.hpp"

#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <memory>

namespace skep::containerd {

sdk::Failure filling_failed(const std::string& what) {
  const int why = errno;
  const skep_status code = why == ENOSPC || why == EDQUOT ? SKEP_E_EXHAUSTED : SKEP_E_INTERNAL;
  return sdk::Failure(code, "filling the empty volume: " + what + ": " + std::strerror(why));
}

std::vector<std::string> names_in(int folder) {
  const int again = openat(folder, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  const std::unique_ptr<DIR, int (*)(DIR*)> list(again < 0 ? nullptr : fdopendir(again), &closedir);
  if (!list) throw filling_failed("reading its folder");
  std::vector<std::string> names;
  for (;;) {
    errno = 0;
    const dirent* const entry = readdir(list.get());
    if (entry == nullptr) break;
    const std::string name = entry->d_name;
    if (name != "." && name != "..") names.push_back(name);
  }
  if (errno != 0) throw filling_failed("reading its folder");
  return names;
}

bool move_if_free(int from, int to, const std::string& name, unsigned how) {
  if (renameat2(from, name.c_str(), to, name.c_str(), how) == 0) return true;
  if (errno == EEXIST) return false;
  if (errno != EINVAL) throw filling_failed(name);
  struct stat there {};
  if (fstatat(to, name.c_str(), &there, AT_SYMLINK_NOFOLLOW) == 0) return false;
  if (errno != ENOENT || renameat(from, name.c_str(), to, name.c_str()) != 0) {
    throw filling_failed(name);
  }
  return true;
}

Metadata metadata_kept_by(int folder) {
  struct stat before {};
  struct stat after {};
  if (fstat(folder, &before) != 0) throw filling_failed("its owner and mode");
  // Some file systems report success and change nothing.
  const mode_t mode = before.st_mode & 07777;
  if (fchmod(folder, mode ^ S_IRGRP) != 0 || fstat(folder, &after) != 0 ||
      fchmod(folder, mode) != 0 || after.st_mode == before.st_mode) {
    return Metadata::none;
  }
  if (fchown(folder, before.st_uid ^ 1, before.st_gid) != 0 || fstat(folder, &after) != 0 ||
      fchown(folder, before.st_uid, before.st_gid) != 0 || after.st_uid == before.st_uid) {
    return Metadata::modes;
  }
  return Metadata::modes_and_owners;
}

Stop::Stop() : requested_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  if (!requested_) throw filling_failed("eventfd");
}

void Stop::request() const {
  eventfd_write(requested_.get(), 1);  // fails only after 2^64 calls
}

bool Stop::is_told() const {
  pollfd told = {requested_.get(), POLLIN, 0};
  return poll(&told, 1, 0) == 1;
}

void Stop::check() const {
  if (is_told()) throw sdk::Failure(SKEP_E_CANCELLED, "filling the empty volume was cancelled");
}

}  // namespace skep::containerd
