// Reads and writes one-line files, and inspects and removes mount points. Failures are thrown as
// std::system_error.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <fcntl.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>

#include "child.hpp"
#include "sdk/os/files.hpp"

namespace skep::volume_rbd {

// A file's first line; empty if there is no such file.
inline std::string read_line(const std::filesystem::path& path) {
  std::ifstream file(path);
  if (!file && errno != ENOENT) check(errno, "reading " + path.string());
  std::string line;
  std::getline(file, line);
  return line;
}

inline void write_line(const std::filesystem::path& path, const std::string& line) {
  os::must(os::write_file(path, line + "\n"));
}

// Returns the device number, "MAJOR:MINOR", of the file system mounted at `path`, or "" if there is
// none. Doesn't block even if that file system is unresponsive.
inline std::string mounted_at(const std::filesystem::path& path) {
  struct statx status {};
  if (statx(AT_FDCWD, path.c_str(), AT_STATX_DONT_SYNC, 0, &status) != 0 ||
      (status.stx_attributes & STATX_ATTR_MOUNT_ROOT) == 0) {
    return "";
  }
  return std::to_string(status.stx_dev_major) + ":" + std::to_string(status.stx_dev_minor);
}

// Unmounts `path` if needed, and removes the directory. Removing it also unmounts the copies of the
// mount in other mount namespaces, for example in a monitoring container that has bind-mounted the
// node's root directory.
inline void remove_mount_point(const std::filesystem::path& path, int flags) {
  constexpr std::chrono::seconds kBusyTimeout{2};  // udev opens a device briefly after a change
  const auto remove = [&] {
    return (umount2(path.c_str(), flags) == 0 || errno == EINVAL) && rmdir(path.c_str()) == 0;
  };
  int error = 0;
  wait_until([&] { return (error = attempt(remove)) != EBUSY; }, kBusyTimeout);
  if (error != ENOENT) check(error, "unmounting " + path.string());
}

}  // namespace skep::volume_rbd
