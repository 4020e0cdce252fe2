// Restricts skep-archive to the files that it copies, using detached mounts, chroot and openat2.
// SPDX-License-Identifier: Apache-2.0
#include "lib/archive/sandbox.hpp"

#include <dirent.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/limits.h>
#include <linux/magic.h>
#include <linux/openat2.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <sys/xattr.h>

#include <cerrno>
#include <cstring>
#include <memory>

namespace skep::archiver {

Status must(long result, const std::string& what) {
  if (result >= 0) return {};
  const bool full = errno == ENOSPC || errno == EDQUOT;
  return fail(full ? ErrorKind::exhausted : ErrorKind::internal,
              what + ": " + std::strerror(errno));
}

Status must_at(long result, const std::string& path) {
  if (result >= 0) return {};
  for (const int error :
       {ENOENT, EROFS, EBUSY, ENOTDIR, EISDIR, ENOTEMPTY, ELOOP, ENAMETOOLONG, EXDEV, EFBIG}) {
    if (errno == error) return fail(ErrorKind::invalid, path + ": " + std::strerror(error));
  }
  return must(result, path);
}

Result<Descriptor> clone_mount(const Descriptor& file, unsigned flags, uint64_t attributes) {
  Descriptor tree(open_tree(file.get(), "", OPEN_TREE_CLONE | AT_EMPTY_PATH | flags));
  SKEP_TRY(must(tree.get(), "copying a mount"));
  if (attributes == 0) return tree;
  mount_attr rules{.attr_set = attributes, .propagation = MS_PRIVATE};
  SKEP_TRY(must(mount_setattr(tree.get(), "", AT_EMPTY_PATH | flags, &rules, sizeof rules),
                "restricting a mount"));
  return tree;
}

Result<Descriptor> isolate(const std::string& folder, Access access, uint64_t rules) {
  constexpr uint64_t kInert = MOUNT_ATTR_NODEV | MOUNT_ATTR_NOEXEC;
  const open_how how{.flags = O_PATH | O_DIRECTORY, .resolve = rules};
  const Descriptor outside(
      static_cast<int>(syscall(SYS_openat2, AT_FDCWD, folder.c_str(), &how, sizeof how)));
  SKEP_TRY(must(outside.get(), folder));
  return access == Access::read ? clone_mount(outside, AT_RECURSIVE, kInert | MOUNT_ATTR_RDONLY)
                                : clone_mount(outside, 0, kInert);
}

Status enter_sandbox(const Descriptor& folder) {
  const std::string what = "entering the sandbox";
  SKEP_TRY(must(fchdir(folder.get()), what));
  SKEP_TRY(must(chroot("/proc/self/fd"), what));
  // After the chroot into /proc/self/fd, a malicious symlink to "/2" would open standard error,
  // which is the node's log. So replace the standard streams. Standard input may stay if it is a
  // socket, because a socket can't be opened by a path.
  for (const int stream : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) {
    struct stat about {};
    if (stream == STDIN_FILENO && fstat(stream, &about) == 0 && S_ISSOCK(about.st_mode)) continue;
    SKEP_TRY(must(dup2(folder.get(), stream), what));
  }
  return {};
}

std::string path_of(const Descriptor& file) {
  return "/" + std::to_string(file.get());
}

Descriptor open_within(const Descriptor& folder, const fs::path& path, int flags, uint64_t rules) {
  constexpr int kAttemptsMax = 1000;  // openat2 may fail during any rename or mount on the node
  const open_how how{.flags = static_cast<uint64_t>(flags | O_PATH),
                     .resolve = rules | RESOLVE_NO_MAGICLINKS};
  long file = -1;
  for (int attempt = 0; attempt < kAttemptsMax; ++attempt) {
    file = syscall(SYS_openat2, folder.get(), path.c_str(), &how, sizeof how);
    if (file >= 0 || errno != EAGAIN) break;
  }
  return Descriptor(static_cast<int>(file));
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

Result<std::string> link_text(const Descriptor& link, const std::string& path) {
  std::string text(PATH_MAX, '\0');
  const ssize_t size = readlinkat(link.get(), "", text.data(), text.size());
  SKEP_TRY(must_at(size, path));
  return text.substr(0, static_cast<size_t>(size));
}

std::optional<Attributes> attributes_of(const std::string& path) {
  Attributes all;
  ssize_t size = listxattr(path.c_str(), nullptr, 0);  // most files have none, and need no buffers
  if (size == 0 || (size < 0 && (errno == ENOTSUP || errno == ENOSYS))) return all;
  std::string names(XATTR_LIST_MAX, '\0');
  std::string value(XATTR_SIZE_MAX, '\0');
  size = listxattr(path.c_str(), names.data(), names.size());
  if (size < 0) return std::nullopt;
  for (const char* name = names.data(); name < names.data() + size; name += std::strlen(name) + 1) {
    const ssize_t length = getxattr(path.c_str(), name, value.data(), value.size());
    // Some file systems list attributes that they don't have, or that root may not read.
    if (length < 0 && errno != ENODATA && errno != ENOTSUP && errno != EACCES) return std::nullopt;
    if (length >= 0) all[name] = value.substr(0, static_cast<size_t>(length));
  }
  return all;
}

// Not `a` and `i`: the next restore couldn't replace such a file.
constexpr int kKeptFlags = FS_NOATIME_FL | FS_NOCOW_FL | FS_NODUMP_FL | FS_DIRSYNC_FL | FS_SYNC_FL;

int flags_of(const Descriptor& file) {
  int flags = 0;
  return ioctl(file.get(), FS_IOC_GETFLAGS, &flags) == 0 ? flags & kKeptFlags : 0;
}

void add_flags(const Descriptor& file, int flags) {
  // One at a time, because a file system refuses all if it lacks one.
  for (int left = flags & kKeptFlags, all = 0; left != 0; left &= left - 1) {
    if (ioctl(file.get(), FS_IOC_GETFLAGS, &all) != 0) return;
    all |= left & -left;
    ioctl(file.get(), FS_IOC_SETFLAGS, &all);
  }
}

Descriptor Tree::find(const fs::path& path, int flags) const {
  return open_within(root, path, flags, RESOLVE_IN_ROOT | (is_container ? 0 : RESOLVE_NO_SYMLINKS));
}

Result<Descriptor> Tree::make_folders(const fs::path& path) const {
  Descriptor folder = find(path, O_DIRECTORY);
  if (!folder && errno == ENOENT && path.has_relative_path()) {
    SKEP_TRY_ASSIGN(const Descriptor parent, make_folders(path.parent_path()));
    if (mkdirat(parent.get(), path.filename().c_str(), 0755) == 0 || errno == EEXIST)
      folder = find(path, O_DIRECTORY);
  }
  if (!folder && errno == ELOOP && !is_container)
    return fail(ErrorKind::invalid, path.string() + ": nothing is written through symlinks");
  SKEP_TRY(must_at(folder.get(), path));
  return folder;
}

Result<bool> Tree::stores(const Descriptor& file) const {
  constexpr int kMessageQueueMagic = 0x19800202;  // of /dev/mqueue; no header has it
  if (!is_container) return true;
  struct statfs system {};
  struct stat about {};
  SKEP_TRY(must(fstatfs(file.get(), &system), "statfs"));
  SKEP_TRY(must(fstat(file.get(), &about), "stat"));
  for (const long kernels : {PROC_SUPER_MAGIC, SYSFS_MAGIC, CGROUP_SUPER_MAGIC, CGROUP2_SUPER_MAGIC,
                             DEVPTS_SUPER_MAGIC, kMessageQueueMagic}) {
    if (system.f_type == kernels) return false;
  }
  return about.st_dev != placeholders;
}

}  // namespace skep::archiver
