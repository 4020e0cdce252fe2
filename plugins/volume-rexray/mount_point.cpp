// Inspects the mount points that a Docker volume plugin reports. A dead FUSE server is detected
// with statfs, which always reaches the server, while stat may be answered from the kernel's cache.
// SPDX-License-Identifier: Apache-2.0
#include "mount_point.hpp"

#include <fcntl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include <cerrno>
#include <filesystem>

namespace skep::volume_rexray {
namespace {

// Whether `inner` is the folder `outer` or lies below it. Compares inodes and not names, so a bind
// mount of `outer` counts as `outer`.
bool lies_in(const std::filesystem::path& inner, const std::filesystem::path& outer) {
  std::error_code absent;
  std::filesystem::path at = std::filesystem::canonical(inner, absent);
  for (; at.has_relative_path(); at = at.parent_path()) {
    if (std::filesystem::equivalent(at, outer, absent)) return true;
  }
  return false;
}

}  // namespace

bool overlap(const std::filesystem::path& one, const std::filesystem::path& other) {
  return lies_in(one, other) || lies_in(other, one);
}

std::optional<uint64_t> device_at(const std::string& path) {
  struct stat status {};
  if (!path.starts_with('/') || is_disconnected(path) || stat(path.c_str(), &status) != 0 ||
      !S_ISDIR(status.st_mode) || std::filesystem::equivalent(path, "/")) {
    return std::nullopt;
  }
  return status.st_dev;
}

std::optional<std::string> mount_of(const std::string& volume, const std::string& path) {
  const std::filesystem::path named = path;
  for (const std::filesystem::path& candidate : {named, named.parent_path()}) {
    // Skip top-level folders, or /var could be taken for the mount point of a volume named "var".
    if (!candidate.is_absolute() || candidate.parent_path() == "/") continue;
    struct statx status {};
    if (candidate.filename() == volume &&
        statx(AT_FDCWD, candidate.c_str(), AT_STATX_DONT_SYNC, 0, &status) == 0 &&
        (status.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0) {
      return candidate;
    }
  }
  return std::nullopt;
}

bool is_disconnected(const std::string& path) {
  struct statfs status {};
  return statfs(path.c_str(), &status) != 0 && (errno == ENOTCONN || errno == ECONNABORTED);
}

void detach_mount(const std::string& path) {
  if (umount2(path.c_str(), MNT_DETACH | UMOUNT_NOFOLLOW) == 0) return;
  if (errno == EINVAL || errno == ENOENT) return;
  throw std::system_error(errno, std::generic_category(), "unmounting " + path);
}

}  // namespace skep::volume_rexray
