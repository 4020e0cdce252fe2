// Implements read_tree(), which walks a directory tree by file descriptors instead of paths. Each
// file is first opened with O_PATH, and for reading only if it is a folder or a regular file.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <linux/magic.h>
#include <sys/vfs.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstring>

#include "lib/archive/copy.hpp"

namespace skep::archiver {
namespace {

constexpr int kContainerDepthMax = 400;  // each level holds two descriptors

bool is_on_fuse(const Descriptor& file) {
  struct statfs system {};
  return fstatfs(file.get(), &system) == 0 && system.f_type == FUSE_SUPER_MAGIC;
}

// Whether `file` still has this name in `folder`.
bool is_named(const Descriptor& file, const Descriptor& folder, const std::string& name) {
  struct stat opened {};
  struct stat named {};
  return fstat(file.get(), &opened) == 0 &&
         fstatat(folder.get(), name.c_str(), &named, AT_SYMLINK_NOFOLLOW) == 0 &&
         opened.st_ino == named.st_ino;
}

// The first offset at or after `from` that isn't in a hole; `from` if the file system can't tell.
off_t next_data(const Descriptor& file, off_t from, off_t size) {
  const off_t found = lseek(file.get(), from, SEEK_DATA);
  return found >= 0 ? std::min(found, size) : errno == ENXIO ? size : from;
}

// Lists a sparse file's data ranges. libarchive's own search would first flush the file to disk.
void find_extents(Entry& entry, const Descriptor& file) {
  const off_t size = entry.about.st_size;
  if (entry.about.st_blocks * S_BLKSIZE >= size) return;
  for (off_t end = 0; end < size;) {
    const off_t begin = next_data(file, end, size);
    end = lseek(file.get(), begin, SEEK_HOLE);
    if (end <= begin || end > size) end = size;
    entry.extents.emplace_back(begin, end - begin);
  }
}

class TreeReader {
 public:
  TreeReader(const Tree& tree, const ReadOptions& options, const Sink& sink)
      : tree_(tree), options_(options), sink_(sink) {}

  Status run(const Descriptor& top, const std::string& name) {
    SKEP_TRY(add(top, name, 0));
    if (!options_.warn) return {};
    if (lacks_attributes_) SKEP_TRY(options_.warn("the storage gives no extended attributes"));
    if (changed_.empty()) return {};
    return options_.warn("files changed during the copy, such as " + changed_);
  }

 private:
  // A file with several hard links. It is remembered until all of them have been visited.
  struct Linked {
    std::string first_name;
    nlink_t names_left = 0;
  };

  // Handles a failed system call on the file `name`. If the file was deleted while we read the tree
  // (ENOENT), notes that and succeeds. Otherwise returns errno as an error.
  Status skip_if_gone(const std::string& name) {
    SKEP_TRY(must_at(errno == ENOENT ? 0 : -1, name));
    changed_ = name;
    return {};
  }

  Status add(const Descriptor& file, const std::string& name, int depth) {
    Entry entry{name};
    if (!file || fstat(file.get(), &entry.about) != 0) return skip_if_gone(name);
    // Limit the nesting. A backup with a path of PATH_MAX bytes or more couldn't be restored.
    if (tree_.is_container ? depth > kContainerDepthMax : name.size() >= PATH_MAX)
      return fail(ErrorKind::invalid, "the folders are nested too deeply");
    const mode_t mode = entry.about.st_mode;
    SKEP_TRY_ASSIGN(const bool stored, tree_.stores(file));
    if (!keeps(mode) || (!stored && !S_ISDIR(mode))) return {};
    SKEP_TRY(send(file, entry));
    if (!stored || !S_ISDIR(mode)) return {};
    Descriptor folder(openat(file.get(), ".", O_DIRECTORY));
    if (!folder) return skip_if_gone(name);
    return each_name(std::move(folder), name, [&](const std::string& own) -> Status {
      if (depth == 0 && options_.includes && !options_.includes(own)) return {};
      const std::string path = name + "/" + own;
      const Descriptor child(openat(file.get(), own.c_str(), O_PATH | O_NOFOLLOW));
      SKEP_TRY(add(child, path, depth + 1));
      if (options_.warn && !is_named(child, file, own)) changed_ = path;
      return {};
    });
  }

  bool keeps(mode_t mode) const {
    if (S_ISCHR(mode) || S_ISBLK(mode)) return options_.detail == Detail::exact;
    return S_ISFIFO(mode) ? options_.detail != Detail::content : !S_ISSOCK(mode);
  }

  // Adds the link target, attributes and content of `file` to `entry`, and passes it to the sink.
  Status send(const Descriptor& file, Entry& entry) {
    const bool is_regular = S_ISREG(entry.about.st_mode);
    Descriptor data;
    const auto open_data = [&] {
      const int flags = O_RDONLY | (options_.warn ? O_NONBLOCK : 0);
      if (!data) data = Descriptor(open(path_of(file).c_str(), flags));
      return data.get();
    };
    if (S_ISLNK(entry.about.st_mode)) {
      SKEP_TRY_ASSIGN(entry.symlink, link_text(file, entry.name));
    }
    if (options_.detail == Detail::exact) {
      if (is_regular && open_data() < 0) return skip_if_gone(entry.name);
      if (!read_attributes(file, entry)) return skip_if_gone(entry.name);
      if (is_regular) entry.flags = flags_of(data);
      if (S_ISDIR(entry.about.st_mode))
        entry.flags = flags_of(Descriptor(openat(file.get(), ".", O_DIRECTORY)));
    }
    if (options_.detail != Detail::content) entry.hardlink = earlier_name(entry);
    if (is_regular && entry.hardlink.empty()) {
      if (options_.detail == Detail::exact) find_extents(entry, data);
      entry.file = data.get();
      entry.content = [&](const PieceSink& take) -> Status {
        SKEP_TRY(must_at(open_data(), entry.name));
        return read_content(data, entry, take);
      };
    }
    return sink_(entry);
  }

  // Reads the file's extended attributes into `entry`. Returns false, with errno, on failure.
  bool read_attributes(const Descriptor& file, Entry& entry) {
    std::optional<Attributes> all = attributes_of(path_of(file));
    if (!all) {
      // rclone's FUSE mount returns EIO to say that it has no extended attributes.
      lacks_attributes_ = errno == EIO && is_on_fuse(file);
      return lacks_attributes_;
    }
    entry.attributes = std::move(*all);
    // Drop duplicates: for the root user, XFS lists each ACL again under these names.
    for (const char* name : {"trusted.SGI_ACL_FILE", "trusted.SGI_ACL_DEFAULT"})
      entry.attributes.erase(name);
    return true;
  }

  // The name under which a hard-linked file was first seen. Empty if this is its first name.
  std::string earlier_name(const Entry& entry) {
    const struct stat& about = entry.about;
    if (about.st_nlink < 2 || S_ISDIR(about.st_mode)) return {};
    const auto [known, is_new] =
        linked_.emplace(std::pair(about.st_dev, about.st_ino), Linked{entry.name, about.st_nlink});
    std::string name = is_new ? "" : known->second.first_name;
    if (--known->second.names_left == 0) linked_.erase(known);
    return name;
  }

  Status read_content(const Descriptor& file, const Entry& entry, const PieceSink& take) {
    if (options_.uncached) posix_fadvise(file.get(), 0, 0, POSIX_FADV_DONTNEED);
    const struct stat& about = entry.about;
    for (off_t at = 0, data = -1; at < about.st_size; at += kPieceBytes) {
      const off_t end = std::min(at + kPieceBytes, about.st_size);
      if (!entry.extents.empty() && data < at) data = next_data(file, at, about.st_size);
      if (data >= end) continue;
      const size_t size = static_cast<size_t>(end - at);
      SKEP_TRY(read_piece(entry.name, file, at, size));
      SKEP_TRY(take(at, {buffer_.data(), size}));
    }
    struct stat now {};
    SKEP_TRY(must(fstat(file.get(), &now), entry.name));
    if (now.st_mtime != about.st_mtime || now.st_mtim.tv_nsec != about.st_mtim.tv_nsec)
      changed_ = entry.name;
    return {};
  }

  Status read_piece(const std::string& name, const Descriptor& file, off_t at, size_t size) {
    size_t done = 0;
    for (ssize_t got = 1; got > 0 && done < size; done += static_cast<size_t>(got)) {
      got = pread(file.get(), &buffer_[done], size - done, at + static_cast<off_t>(done));
      SKEP_TRY(must(got, name));
    }
    if (done == size) return {};
    if (!options_.warn) return fail(ErrorKind::busy, name + " became shorter during the copy");
    changed_ = name;
    std::memset(&buffer_[done], 0, size - done);
    return {};
  }

  const Tree& tree_;
  const ReadOptions& options_;
  const Sink& sink_;
  std::map<std::pair<dev_t, ino_t>, Linked> linked_;
  std::string buffer_ = std::string(kPieceBytes, '\0');
  bool lacks_attributes_ = false;
  std::string changed_;  // the last file that changed while it was read
};

}  // namespace

Status read_tree(const Tree& tree, const Descriptor& top, const std::string& name,
                 const ReadOptions& options, const Sink& sink) {
  return TreeReader(tree, options, sink).run(top, name);
}

}  // namespace skep::archiver
