// skep-archive: packs or replaces the files of one volume. protocol.hpp says how skepd runs it.
//
// The volume and the archive may both be hostile, and a container may swap a folder for a link at any
// moment. So the volume becomes the root of the process, and no path can lead out of it. That root is
// a private mount on which no device can be opened and no library can be loaded (CVE-2019-14271).
//
// It is a process of its own for that reason, and because storage can hang.
// SPDX-License-Identifier: Apache-2.0
#include <dirent.h>
#include <fcntl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include <cerrno>
#include <clocale>
#include <cstdio>
#include <cstring>

#include "daemon/archive/files.hpp"

namespace skep::archiver {

Status must(long result, const std::string& what) {
  if (result >= 0) return {};
  const bool full = errno == ENOSPC || errno == EDQUOT;
  return fail(full ? ErrorKind::exhausted : ErrorKind::internal,
              what + ": " + std::strerror(errno));
}

Status enter_root(const Descriptor& folder) {
  return must(folder && fchdir(folder.get()) == 0 ? chroot(".") : -1, "entering the volume");
}

Status each_name(Descriptor folder, const std::string& path,
                 const std::function<Status(const std::string&)>& visit) {
  const std::unique_ptr<DIR, int (*)(DIR*)> list(folder ? fdopendir(folder.release()) : nullptr,
                                                 &closedir);
  while (list) {
    errno = 0;
    const dirent* entry = readdir(list.get());
    if (!entry) break;
    const std::string name = entry->d_name;
    if (name != "." && name != "..") SKEP_TRY(visit(name));
  }
  return must(-errno, path);
}

namespace {

Status send_room() {
  struct statvfs disk {};
  SKEP_TRY(must(statvfs("/", &disk), "measuring the free space"));
  Head room{.kind = Kind::room,
            .bytes = disk.f_bavail * disk.f_frsize,
            .files = disk.f_files == 0 ? UINT64_MAX : disk.f_favail};  // Btrfs has no limit
  SKEP_TRY(each_name(Descriptor(open("/", O_DIRECTORY)), ".", [&](const std::string& name) {
    room.has_data = room.has_data || is_data(name);
    return Status();
  }));
  return send_message(room);
}

Status stage_archive(const std::string& action) {
  // syncfs() reports the write errors since its descriptor was opened.
  const Descriptor folder(open("/", O_DIRECTORY));
  Decompressor input;
  SKEP_TRY(unpack(input));
  SKEP_TRY(must(syncfs(folder.get()), "writing to the disk"));
  if (action == "verify") {
    SKEP_TRY_ASSIGN(const uint64_t digest, digest_on_disk());
    if (!input.ends_with_digest(digest))
      return fail(ErrorKind::internal, "the copy on the disk differs from the original");
  }
  SKEP_TRY(send_message({Kind::staged}));
  SKEP_TRY(receive_message(Kind::commit));
  return {};
}

Status work(const std::string& action, const char* folder, const std::string& id) {
  std::vector<std::string> interrupted;
  if (action == "recover") {
    SKEP_TRY_ASSIGN(interrupted, interrupted_copies(folder));
    if (interrupted.empty()) return {};  // the usual case, which must work before Linux 5.12 too
  }
  // Otherwise libarchive marks names in UTF-8 as binary. When it reads, it would normalise them.
  if (action == "pack") std::setlocale(LC_CTYPE, "C.UTF-8");
  const bool reads = action == "measure" || action == "pack";
  const unsigned below = reads ? AT_RECURSIVE : 0;  // never delete through a mount
  const Descriptor tree(open_tree(AT_FDCWD, folder, OPEN_TREE_CLONE | below));
  SKEP_TRY(must(tree.get(), folder));
  mount_attr rules{};
  rules.attr_set = MOUNT_ATTR_NODEV | MOUNT_ATTR_NOEXEC | (reads ? MOUNT_ATTR_RDONLY : 0);
  rules.propagation = MS_PRIVATE;
  SKEP_TRY(
      must(mount_setattr(tree.get(), "", AT_EMPTY_PATH | below, &rules, sizeof rules), folder));
  SKEP_TRY(enter_root(tree));
  if (reads) return action == "pack" ? pack() : measure();
  for (const std::string& other : interrupted) SKEP_TRY(tidy(other));
  if (action == "recover") return {};
  if (action == "tidy") return tidy(id).and_then(&send_room);
  const Status replaced = replace_files(id, [&] { return stage_archive(action); });
  const Status tidied = tidy(id);
  return replaced ? tidied : replaced;
}

}  // namespace
}  // namespace skep::archiver

int main(int count, char** words) {
  using namespace skep::archiver;
  if (count != 4) {
    std::fputs("skep-archive is started by skepd, not by hand\n", stderr);
    return 2;
  }
  umask(022);  // for the folders that an archive doesn't list
  const skep::Status done = work(words[1], words[2], words[3]);
  const skep::Status told =
      done ? send_message({Kind::done})
           : send_message({Kind::failed, done.error().kind}, done.error().message);
  _exit(told ? 0 : 1);  // a sanitizer's exit handler would need /proc
}
