// The chroot sandbox in which skep-archive copies files, and file access from inside it.
//
// Directory trees and archives may be hostile, and a container may swap a folder for a symlink at
// any moment. There are three defences:
//
// - The process chroots into its own descriptor table, /proc/self/fd. So a path can lead only to
//   something that it has already opened, and no library can be loaded (CVE-2019-14271).
// - A volume or an image is a detached mount: ".." ends at its top, and no device can be opened.
// - A copy never checks a path first to use it later (CVE-2018-15664). The kernel resolves each
//   path inside the tree, and later calls use that descriptor and one path component. A copy opens
//   no device or FIFO of the tree, and writes only to files that it has just created.
//
// All calls block. One thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "core/base/result.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::archiver {

namespace fs = std::filesystem;

// Turns a system call's negative result into "WHAT: " and the text of errno. The error is
// `exhausted` if the disk is full, otherwise `internal`.
Status must(long result, const std::string& what);
// Like must(), for a path that a user or an archive has chosen: if the path is at fault, the error
// is `invalid`.
Status must_at(long result, const std::string& path);

// A detached copy of the mount at `file`, which lasts as long as the result. `flags` is 0 or
// AT_RECURSIVE. `attributes` are MOUNT_ATTR_* bits; any of them needs Linux 5.12.
Result<Descriptor> clone_mount(const Descriptor& file, unsigned flags, uint64_t attributes);
// isolate() returns a detached nodev, noexec mount of `folder`. With Access::read it is read-only
// and includes the mounts below it. With Access::write it excludes them, so that nothing is deleted
// through a mount.
enum class Access : uint8_t { read, write };
// `rules` are the RESOLVE_* flags for the path `folder`.
Result<Descriptor> isolate(const std::string& folder, Access access, uint64_t rules = 0);
// Permanently chroots the process into /proc/self/fd, so that paths lead only to what it has
// already opened. `folder` becomes its working directory. stdout and stderr stop working.
Status enter_sandbox(const Descriptor& folder);

// A path that refers to the open `file` itself, even a symlink. Valid after enter_sandbox().
std::string path_of(const Descriptor& file);
// Opens `path` with O_PATH and `flags`, under the RESOLVE_* `rules` of openat2. Follows no magic
// link of /proc. On failure, returns an empty Descriptor and sets errno.
Descriptor open_within(const Descriptor& folder, const fs::path& path, int flags, uint64_t rules);
// Calls `visit` for each name in the open folder. `path` is only for error messages.
Status each_name(Descriptor folder, const std::string& path,
                 const std::function<Status(const std::string&)>& visit);
// Reads the target of a symlink that was opened with O_PATH. `path` is only for error messages.
Result<std::string> link_text(const Descriptor& link, const std::string& path);

// Extended attributes by name. ACLs are among them, in the kernel's format.
using Attributes = std::map<std::string, std::string>;
inline constexpr const char* kAccessAcl = "system.posix_acl_access";
inline constexpr const char* kDefaultAcl = "system.posix_acl_default";
// The file's extended attributes; empty if the file system has none. Returns nullopt, with errno,
// on failure.
std::optional<Attributes> attributes_of(const std::string& path);

// The attributes A, C, d, D and S of `chattr`, as FS_*_FL bits. They only tune a file, and each file system
// has its own. So one that can't be read or set is left out. `file` is a regular file or a folder, and not
// opened with O_PATH.
int flags_of(const Descriptor& file);
// Removes none. C takes effect only on an empty file.
void add_flags(const Descriptor& file, int flags);

// A folder that acts as the root of all paths in it.
struct Tree {
  // Opens `path` with O_PATH and `flags`. On failure, returns an empty Descriptor and sets errno.
  Descriptor find(const fs::path& path, int flags) const;
  // Opens a folder, first creating it and its parents if they are missing.
  Result<Descriptor> make_folders(const fs::path& path) const;
  // Whether `file` is real data that can be copied. False for a container's kernel files (/proc),
  // and for the placeholder of a mount that exists only while the container runs.
  Result<bool> stores(const Descriptor& file) const;

  Descriptor root;
  // Whether this is a container's file system. If true, symlinks in a path are followed, but can't
  // lead out of `root`. If false, symlinks in a path are refused.
  bool is_container = false;
  std::optional<dev_t> placeholders;  // the device of the folders that stand in for absent mounts
};

}  // namespace skep::archiver
