// Checks a plugin file's owner, mode and hash, and seals a copy of it for loading. note.hpp declares this.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>

#include "lib/host/note.hpp"

namespace skep::host {
namespace {

constexpr uint64_t kFileSizeMax = uint64_t{1} << 30;  // bytes of a plugin file

std::string errno_text(int number) {
  return std::strerror(number);
}

// Checks the owner and mode of a file or directory.
Status check_rights(const struct stat& status, const std::string& path, bool folder) {
  if (status.st_uid != 0 && status.st_uid != geteuid()) {
    return fail(ErrorKind::denied, fmt::format("bad_owner: {} belongs to user {}; chown it to root",
                                               path, status.st_uid));
  }
  const bool writable_by_others = (status.st_mode & (S_IWGRP | S_IWOTH)) != 0;
  const bool root_sticky = folder && status.st_uid == 0 && (status.st_mode & S_ISVTX) != 0;
  if (writable_by_others && !root_sticky) {
    return fail(ErrorKind::denied,
                fmt::format("bad_mode: {} can be written by its group or by others (mode {:04o}); "
                            "run chmod go-w on it",
                            path, status.st_mode & 07777));
  }
  return {};
}

Result<Place> judged(const std::string& path, bool folder) {
  struct stat status {};
  if (lstat(path.c_str(), &status) != 0) {
    return fail(ErrorKind::denied,
                fmt::format("not_a_file: {} can't be examined ({}); make it readable", path,
                            errno_text(errno)));
  }
  return Place{.path = path,
               .owner = status.st_uid,
               .mode = status.st_mode & 07777,
               .verdict = check_rights(status, path, folder)};
}

// The parent directories of `path` up to the root, with symbolic links resolved.
Result<std::vector<Place>> folders_of(const std::string& path) {
  std::error_code error;
  const std::filesystem::path real = std::filesystem::canonical(path, error);
  if (error) {
    return fail(ErrorKind::not_found,
                fmt::format("not_a_file: {} can't be resolved ({}); check the path of the plugin",
                            path, error.message()));
  }
  std::vector<Place> folders;
  for (std::filesystem::path folder = real.parent_path();; folder = folder.parent_path()) {
    SKEP_TRY_ASSIGN(Place place, judged(folder.string(), true));
    folders.push_back(std::move(place));
    if (folder == folder.root_path()) return folders;
  }
}

Status check_folders(const std::string& path) {
  SKEP_TRY_ASSIGN(const std::vector<Place> folders, folders_of(path));
  for (const Place& folder : folders) SKEP_TRY(folder.verdict);
  return {};
}

// Copies the plugin's file into a sealed (immutable) memfd, so that nobody can change the code
// between the check of its hash and its loading.
Result<int> sealed_copy(int source, const std::string& path) {
  const int copy = memfd_create("skep-plugin", MFD_CLOEXEC | MFD_ALLOW_SEALING);
  if (copy < 0) {
    return fail(ErrorKind::internal, fmt::format("{}: memfd_create: {}", path, errno_text(errno)));
  }
  std::array<char, 65536> buffer{};
  uint64_t offset = 0;
  for (;;) {
    const ssize_t count = pread(source, buffer.data(), buffer.size(), static_cast<off_t>(offset));
    if (count == 0) break;
    if (count < 0 && errno == EINTR) continue;
    if (count < 0 || write(copy, buffer.data(), static_cast<size_t>(count)) != count) {
      const std::string reason = errno_text(errno);
      close(copy);
      return fail(ErrorKind::internal, fmt::format("{}: can't be copied: {}", path, reason));
    }
    offset += static_cast<uint64_t>(count);
  }
  // Avoid F_SEAL_WRITE, which waits for pinned pages and may fail: on a busy machine the kernel
  // itself pins them. F_SEAL_FUTURE_WRITE is enough, because the file isn't mapped yet.
  const int seals = F_SEAL_FUTURE_WRITE | F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL;
  if (fcntl(copy, F_ADD_SEALS, seals) != 0) {
    const std::string reason = errno_text(errno);
    close(copy);
    return fail(ErrorKind::internal, fmt::format("{}: can't be sealed: {}", path, reason));
  }
  return copy;
}

}  // namespace

Result<CheckedFile> CheckedFile::open(const std::string& path,
                                      const std::optional<std::string>& sha256, LoadBy by,
                                      Folders folders) {
  if (!path.starts_with('/')) {
    return fail(ErrorKind::invalid,
                fmt::format("not_a_file: {} is not an absolute path; write it in full", path));
  }
  const int descriptor = ::open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC | O_NONBLOCK);
  if (descriptor < 0) {
    const int number = errno;
    if (number == ELOOP) {
      return fail(
          ErrorKind::denied,
          fmt::format("not_a_file: {} is a symbolic link; give the path it leads to", path));
    }
    return fail(number == ENOENT ? ErrorKind::not_found : ErrorKind::denied,
                fmt::format("not_a_file: {} can't be opened ({}); check the path of the plugin",
                            path, errno_text(number)));
  }
  const Descriptor original(descriptor);
  struct stat status {};
  if (fstat(descriptor, &status) != 0 || !S_ISREG(status.st_mode) ||
      static_cast<uint64_t>(status.st_size) > kFileSizeMax) {
    return fail(
        ErrorKind::invalid,
        fmt::format("not_a_file: {} is not a regular file; give the path of a .so file", path));
  }
  SKEP_TRY(check_rights(status, path, false));
  if (folders == Folders::checked) SKEP_TRY(check_folders(path));
  SKEP_TRY_ASSIGN(const int copy, sealed_copy(descriptor, path));
  CheckedFile sealed(path, copy, by);
  if (!sha256) return sealed;
  SKEP_TRY_ASSIGN(const std::string found, sha256_of(copy));
  std::string wanted = *sha256;
  std::transform(wanted.begin(), wanted.end(), wanted.begin(), [](char c) {
    return c >= 'A' && c <= 'F' ? static_cast<char>(c - 'A' + 'a') : c;
  });
  if (found != wanted) {
    return fail(ErrorKind::denied,
                fmt::format("bad_hash: {} has sha256 {}, the configuration wants {}; install the "
                            "right file or change the pin",
                            path, found, wanted));
  }
  return sealed;
}

Result<std::vector<Place>> places_of(const std::string& path) {
  SKEP_TRY_ASSIGN(Place file, judged(path, false));
  SKEP_TRY_ASSIGN(std::vector<Place> places, folders_of(path));
  places.insert(places.begin(), std::move(file));
  return places;
}

}  // namespace skep::host
