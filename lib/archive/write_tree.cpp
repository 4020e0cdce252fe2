// Implements write_tree(), which creates the files of a copy. Failing to set an owner or mode is an
// error: a database doesn't start if its files have the wrong owner.
//
// A container's files may be in use. There, everything but a folder is written under a temporary
// name and then renamed, so a truncated archive leaves the old file and no partial one. Any other
// destination is a staging folder, which is removed after an error.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <linux/fs.h>
#include <sys/random.h>
#include <sys/xattr.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstdio>
#include <cstring>

#include "lib/archive/copy.hpp"

namespace skep::archiver {
namespace {

// Each folder's metadata stays in memory until the copy ends. These constants bound that memory.
constexpr size_t kRecordBytes = 256;  // of a folder or an attribute, without its strings
constexpr size_t kFolderMemoryBytesMax = size_t{1} << 30;
// A file of at least this size starts being flushed to the disk while the next files arrive.
constexpr off_t kEarlyFlushBytes = 1 << 20;

class TreeWriter {
 public:
  TreeWriter(const Tree& tree, const WriteOptions& options) : tree_(tree), options_(options) {}

  Status run(const Source& source) {
    uint64_t number = 0;
    SKEP_TRY(must(getrandom(&number, sizeof number, 0), "getrandom"));
    draft_ = ".skep-copy-" + std::to_string(number);
    SKEP_TRY(source([this](const Entry& entry) { return add(entry); }));
    // Folders get their metadata last: creating files in them would change their time, and the
    // files would inherit their ACL.
    for (const auto& [path, metadata] : folders_) {
      const Descriptor folder = tree_.find(path, O_DIRECTORY | O_NOFOLLOW);
      if (!folder && (errno == ENOENT || errno == ENOTDIR || errno == ELOOP)) continue;  // replaced
      SKEP_TRY(must_at(folder.get(), path));
      // A running container may have put another folder at this path since we created ours. That
      // folder's owner must not change, so in a container set only the timestamps.
      SKEP_TRY(tree_.is_container ? set_times(folder, metadata, path)
                                  : set_metadata(folder, metadata, path));
      if (metadata.flags != 0)
        add_flags(Descriptor(openat(folder.get(), ".", O_DIRECTORY)), metadata.flags);
    }
    return {};
  }

  Status check(const Entry& entry) {
    SKEP_TRY_ASSIGN(const fs::path path, place_of(entry.name));
    if (!entry.hardlink.empty()) SKEP_TRY(place_of(entry.hardlink));
    const auto is_long = [](const fs::path& part) { return part.native().size() > NAME_MAX; };
    if (std::any_of(path.begin(), path.end(), is_long) || entry.symlink.size() >= PATH_MAX)
      return refuse("a file's name or a link's target is too long");
    if (S_ISDIR(entry.about.st_mode)) return remember_folder(entry, path);
    return path == options_.folder ? refuse("a file has no name") : Status();
  }

 private:
  struct Metadata {
    struct stat about;
    Attributes attributes;
    int flags = 0;  // of a folder
  };

  tl::unexpected<Error> refuse(const std::string& why) const {
    return fail(ErrorKind::invalid,
                (tree_.is_container ? "bad archive: " : "can't extract the archive: ") + why);
  }

  // Maps an entry's name to its destination path. Like Docker, a copy into a container accepts
  // absolute names, and a ".." that stays inside the destination.
  Result<fs::path> place_of(const std::string& name) const {
    // tar ends a folder's name with a slash, which read_tree() doesn't count.
    if (name.size() - name.ends_with('/') >= PATH_MAX)
      return refuse("a name has more than 4095 bytes");
    const fs::path given(name);
    if (!tree_.is_container) {
      if (given.is_absolute()) return refuse(name + " is absolute");
      if (std::count(given.begin(), given.end(), "..") > 0) return refuse(name + " contains '..'");
    }
    fs::path place = options_.folder;
    for (const fs::path& part : given.relative_path().lexically_normal()) {
      if (part == "..") return refuse(name + " leads out of the destination");
      if (!part.empty() && part != ".") place /= part;
    }
    return place;
  }

  Status add(const Entry& entry) {
    SKEP_TRY_ASSIGN(const fs::path path, place_of(entry.name));
    const bool is_folder = S_ISDIR(entry.about.st_mode);
    if (path == options_.folder) {
      if (!is_folder) return refuse("a file has no name");
      return tree_.is_container ? Status() : remember_folder(entry, path);
    }
    SKEP_TRY_ASSIGN(const Descriptor parent, tree_.make_folders(path.parent_path()));
    SKEP_TRY_ASSIGN(const bool stored, tree_.stores(parent));
    if (!stored) return fail(ErrorKind::invalid, path.string() + " can't be written");
    const std::string name = path.filename();
    struct statx old {};
    const bool exists =
        statx(parent.get(), name.c_str(), AT_SYMLINK_NOFOLLOW, STATX_TYPE, &old) == 0;
    const bool differs = exists && S_ISDIR(old.stx_mode) != is_folder;
    const auto keep_old = [&](const char* why) {
      return fail(ErrorKind::invalid, "cannot overwrite " + path.string() + ": " + why);
    };
    // Refuse to replace a path that is a mount point in the container. The kernel refuses that only
    // for mount points in our own mount namespace; here it would detach the container's mount.
    if (exists && (old.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0 && (differs || !is_folder))
      return keep_old("it is a mount point");
    if (differs) {
      if (options_.keep_kinds) return keep_old("only one of the two is a directory");
      SKEP_TRY(must_at(unlinkat(parent.get(), name.c_str(), is_folder ? 0 : AT_REMOVEDIR), path));
    }
    if (is_folder) return make_folder(entry, parent.get(), name.c_str(), path);
    if (!exists && !tree_.is_container) return make(entry, parent.get(), name.c_str(), path);
    const Status made = make(entry, parent.get(), draft_.c_str(), path).and_then([&] {
      return must_at(renameat(parent.get(), draft_.c_str(), parent.get(), name.c_str()), path);
    });
    // Remove the temporary name even if the rename succeeded. If both names were already hard links
    // to the same file, rename() reports success but leaves both in place.
    unlinkat(parent.get(), draft_.c_str(), 0);
    return made;
  }

  Status make_folder(const Entry& entry, int parent, const char* name, const std::string& path) {
    if (mkdirat(parent, name, keeps_metadata() ? 0700 : 0755) != 0 && errno != EEXIST)
      return must_at(-1, path);
    if (tree_.is_container) {
      const Descriptor folder(openat(parent, name, O_PATH | O_DIRECTORY | O_NOFOLLOW));
      SKEP_TRY(must_at(folder.get(), path));
      SKEP_TRY_ASSIGN(const bool stored, tree_.stores(folder));
      if (!stored) return {};  // the owner and mode of /sys are the whole node's
      SKEP_TRY(set_metadata(folder, {entry.about, entry.attributes}, path));
    }
    return remember_folder(entry, path);
  }

  Status remember_folder(const Entry& entry, const std::string& path) {
    folder_bytes_ += kRecordBytes + path.size();
    for (const auto& [name, value] : entry.attributes)
      folder_bytes_ += kRecordBytes + name.size() + value.size();
    if (folder_bytes_ > kFolderMemoryBytesMax)
      return fail(ErrorKind::too_large, "the archive has too many folders");
    folders_[path] = {entry.about, entry.attributes, entry.flags};
    return {};
  }

  // Creates an entry that isn't a folder, as `name` in `parent`. `path` is for error messages.
  Status make(const Entry& entry, int parent, const char* name, const std::string& path) {
    const mode_t type = entry.about.st_mode & S_IFMT;
    if (!entry.hardlink.empty()) {
      SKEP_TRY_ASSIGN(const fs::path first, place_of(entry.hardlink));
      const Descriptor from = tree_.find(first.parent_path(), O_DIRECTORY);
      if (from && linkat(from.get(), first.filename().c_str(), parent, name, 0) == 0) return {};
      return fail(errno == ENOSPC || errno == EDQUOT ? ErrorKind::exhausted : ErrorKind::invalid,
                  "can't link to " + first.string() + ": " + std::strerror(errno));
    }
    if (type == S_IFREG) return make_regular(entry, parent, name, path);
    if (type != S_IFLNK && type != S_IFIFO && options_.detail != Detail::exact)
      return refuse(path + " would be a device");
    const int made = type == S_IFLNK ? symlinkat(entry.symlink.c_str(), parent, name)
                                     : mknodat(parent, name, type | 0600, entry.about.st_rdev);
    if (!keeps_metadata()) return {};  // most such file systems have no links either
    SKEP_TRY(must_at(made, path));
    const Descriptor file(openat(parent, name, O_PATH | O_NOFOLLOW));
    struct stat now {};
    SKEP_TRY(must_at(file ? fstat(file.get(), &now) : -1, path));
    if ((now.st_mode & S_IFMT) != type)
      return fail(ErrorKind::busy, path + " was replaced during the copy");
    return set_metadata(file, {entry.about, entry.attributes}, path);
  }

  Status make_regular(const Entry& entry, int parent, const char* name, const std::string& path) {
    Descriptor file(
        openat(parent, name, O_WRONLY | O_CREAT | O_EXCL, keeps_metadata() ? 0600 : 0644));
    SKEP_TRY(must_at(file.get(), path));
    off_t end = 0;
    const PieceSink store = [&](off_t at, std::string_view bytes) -> Status {
      while (!bytes.empty()) {
        const ssize_t written = pwrite(file.get(), bytes.data(), bytes.size(), at);
        SKEP_TRY(must_at(written, path));
        bytes.remove_prefix(static_cast<size_t>(written));
        at += written;
        end = at;
      }
      return {};
    };
    add_flags(file, entry.flags & FS_NOCOW_FL);  // S would slow the writes down
    SKEP_TRY(entry.content(store));
    add_flags(file, entry.flags & ~FS_NOCOW_FL);
    const off_t size = entry.about.st_size;
    if (end != size) SKEP_TRY(must_at(ftruncate(file.get(), size), path));  // it ends in a hole
    SKEP_TRY(set_metadata(file, {entry.about, entry.attributes}, path));
    if (!tree_.is_container && size >= kEarlyFlushBytes)
      sync_file_range(file.get(), 0, 0, SYNC_FILE_RANGE_WRITE);  // the final sync reports errors
    return must_at(close(file.release()), path);  // NFS and FUSE report a failed write here
  }

  // Sets owner, mode, extended attributes and times. The order matters: chown clears the
  // set-user-ID bit and capabilities, and chmod changes the ACL.
  Status set_metadata(const Descriptor& file, const Metadata& wanted, const std::string& path) {
    if (!keeps_metadata()) return {};
    const std::string self = path_of(file);
    const struct stat& about = wanted.about;
    const auto [user, group] = options_.owner.value_or(std::pair(about.st_uid, about.st_gid));
    SKEP_TRY(must_at(fchownat(file.get(), "", user, group, AT_EMPTY_PATH), path));
    if (!S_ISLNK(about.st_mode))
      SKEP_TRY(must_at(chmod(self.c_str(), about.st_mode & ALLPERMS), path));
    for (const auto& [name, value] : wanted.attributes) {
      if (setxattr(self.c_str(), name.c_str(), value.data(), value.size(), 0) == 0) continue;
      const bool has_no_acls = errno == ENOTSUP && (name == kAccessAcl || name == kDefaultAcl);
      if (options_.needs_attributes && !has_no_acls) return must(-1, path + ": " + name);
    }
    return set_times(file, wanted, path);
  }

  static Status set_times(const Descriptor& file, const Metadata& wanted, const std::string& path) {
    const timespec times[] = {wanted.about.st_atim, wanted.about.st_mtim};
    return must_at(utimensat(AT_FDCWD, path_of(file).c_str(), times, 0), path);
  }

  bool keeps_metadata() const { return options_.detail != Detail::content; }

  const Tree& tree_;
  const WriteOptions& options_;
  std::string draft_;                                        // the temporary name
  std::map<std::string, Metadata, std::greater<>> folders_;  // by path, each before its parent
  size_t folder_bytes_ = 0;
};

}  // namespace

Status write_tree(const Tree& tree, const WriteOptions& options, const Source& source) {
  return TreeWriter(tree, options).run(source);
}

Status check_tree(const Source& source) {
  const Tree nowhere;
  const WriteOptions options;
  TreeWriter writer(nowhere, options);
  return source([&](const Entry& entry) { return writer.check(entry); });
}

}  // namespace skep::archiver
