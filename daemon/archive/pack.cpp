// One walk over the files, which measures them, computes their digest, or also writes them as a tar in
// the pax format. Sockets are left out: tar can't hold them, and servers recreate them.
//
// The digest is a sum of one hash for each name. So it depends neither on the order in a folder nor on
// where a file has holes, which both differ between file systems. It detects accidents, not forgery.
//
// Files may change meanwhile. One that vanishes is left out, and one that shrinks is padded with zeros.
// SPDX-License-Identifier: Apache-2.0
#include <archive.h>
#include <archive_entry.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <sys/vfs.h>
#include <xxhash.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <map>

#include "daemon/archive/files.hpp"

namespace skep::archiver {
namespace {

constexpr off_t kPieceBytes = 128 << 10;  // the digest depends on it
// Progress is sent after this many files or pieces. It also tells skepd that the storage answers.
constexpr uint64_t kStepsPerReport = 32;

uint64_t hash(std::string_view bytes, uint64_t seed) {
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(), seed);
}

uint64_t hash_of_metadata(archive_entry* entry, const struct stat& about) {
  std::string text = archive_entry_pathname(entry);
  for (const int64_t number :
       {int64_t{about.st_mode}, int64_t{about.st_uid}, int64_t{about.st_gid}, about.st_mtime,
        static_cast<int64_t>(about.st_rdev), S_ISREG(about.st_mode) ? about.st_size : 0}) {
    text += " " + std::to_string(number);
  }
  if (const char* target = archive_entry_symlink(entry)) text += target;
  const std::unique_ptr<char, void (*)(void*)> acl(archive_entry_acl_to_text(entry, nullptr, 0),
                                                   &free);
  if (acl) text += acl.get();
  uint64_t attributes = 0;
  const char* name = nullptr;
  const void* value = nullptr;
  size_t size = 0;
  archive_entry_xattr_reset(entry);
  while (archive_entry_xattr_next(entry, &name, &value, &size) == ARCHIVE_OK) {
    if (std::strcmp(name, "security.selinux") == 0) continue;  // a node may add its own
    attributes += hash({static_cast<const char*>(value), size}, hash(name, 0));
  }
  return hash(text, attributes);
}

// Where the next data begins. If the file system can't tell, everything is data.
off_t next_data(const Descriptor& file, off_t from, off_t size) {
  const off_t found = lseek(file.get(), from, SEEK_DATA);
  return found >= 0 ? std::min(found, size) : errno == ENXIO ? size : from;
}

// libarchive's own search for holes would first flush each file to the disk.
void note_holes(archive_entry* entry, const Descriptor& file, const struct stat& about) {
  const off_t size = about.st_size;
  if (about.st_blocks * S_BLKSIZE >= size) return;
  for (off_t end = 0; end < size;) {
    const off_t begin = next_data(file, end, size);
    end = lseek(file.get(), begin, SEEK_HOLE);
    if (end <= begin || end > size) end = size;
    archive_entry_sparse_add_entry(entry, begin, end - begin);
  }
}

bool is_on_fuse(const Descriptor& file) {
  struct statfs system {};
  return fstatfs(file.get(), &system) == 0 && system.f_type == FUSE_SUPER_MAGIC;
}

class Walk {
 public:
  enum class Goal : uint8_t { size, digest, archive };

  explicit Walk(Goal goal) : goal_(goal) {
    archive_read_disk_set_behavior(disk_.get(),
                                   ARCHIVE_READDISK_NO_FFLAGS | ARCHIVE_READDISK_NO_SPARSE);
  }

  Result<uint64_t> run() {
    if (goal_ == Goal::archive) SKEP_TRY(open_tar());
    SKEP_TRY(add("."));
    SKEP_TRY(send_message(progress_));
    if (!changed_.empty())
      SKEP_TRY(send_message({Kind::warning}, "files changed during the copy, such as " + changed_));
    if (tar_) SKEP_TRY(written(archive_write_close(tar_)));
    if (tar_) SKEP_TRY(output_.finish(digest_));
    return digest_;
  }

 private:
  // A file with several names, until the last was seen.
  struct Linked {
    std::string first_path;
    uint64_t content = 0;
    nlink_t names_left = 0;
  };

  Status open_tar() {
    const auto write = [](archive*, void* context, const void* bytes, size_t size) -> la_ssize_t {
      Walk& self = *static_cast<Walk*>(context);
      if (self.sent_) self.sent_ = self.output_.write({static_cast<const char*>(bytes), size});
      return self.sent_ ? static_cast<la_ssize_t>(size) : -1;
    };
    tar_ = archive_write_new();
    SKEP_TRY(written(archive_write_set_format_pax(tar_)));
    SKEP_TRY(written(archive_write_set_options(tar_, "xattrheader=SCHILY")));  // as GNU tar does
    SKEP_TRY(written(archive_write_set_bytes_per_block(tar_, 0)));
    return written(archive_write_open(tar_, this, nullptr, write, nullptr));
  }

  // A warning says that a name isn't UTF-8. Its bytes are kept.
  Status written(la_ssize_t result) const {
    if (result >= ARCHIVE_WARN || !sent_) return sent_;
    const char* why = archive_error_string(tar_);
    return fail(ErrorKind::internal, std::string("writing the archive: ") + (why ? why : "failed"));
  }

  Status step() { return ++steps_ % kStepsPerReport == 0 ? send_message(progress_) : Status(); }

  // Fails, unless `error` says that the file was removed or replaced.
  Status skip_if_gone(int error, const std::string& path) {
    changed_ = path;
    errno = error;
    return must(error == ENOENT || error == ENOTDIR || error == ELOOP ? 0 : -1, path);
  }

  Status add(const std::string& path) {
    struct stat about {};
    if (lstat(path.c_str(), &about) != 0) return skip_if_gone(errno, path);
    if (S_ISSOCK(about.st_mode)) return {};
    Descriptor file;
    if (S_ISDIR(about.st_mode) || (S_ISREG(about.st_mode) && goal_ != Goal::size)) {
      file = Descriptor(open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK));
      if (!file || fstat(file.get(), &about) != 0) return skip_if_gone(errno, path);
    }
    SKEP_TRY(add_entry(path, file, about));
    SKEP_TRY(step());
    if (!S_ISDIR(about.st_mode)) return {};
    return each_name(std::move(file), path, [&](const std::string& name) {
      return path != "." || is_data(name) ? add(path + "/" + name) : Status();
    });
  }

  Status add_entry(const std::string& path, const Descriptor& file, const struct stat& about) {
    archive_entry* const entry = archive_entry_clear(entry_.get());
    archive_entry_copy_pathname(entry, path.c_str());
    archive_entry_copy_stat(entry, &about);
    if (goal_ != Goal::size &&
        archive_read_disk_entry_from_file(disk_.get(), entry, file.get(), &about) != ARCHIVE_OK) {
      const int error = archive_errno(disk_.get());
      // rclone has no attributes, but says so with EIO.
      if (error != EIO || !is_on_fuse(file))
        return skip_if_gone(error == EINVAL && S_ISLNK(about.st_mode) ? ENOENT : error, path);
      if (!std::exchange(lacks_attributes_, true))
        SKEP_TRY(send_message({Kind::warning}, "the storage gives no extended attributes"));
    }
    archive_entry_unset_atime(entry);
    archive_entry_unset_ctime(entry);
    const uint64_t metadata = hash_of_metadata(entry, about);
    const bool is_linked = about.st_nlink > 1 && !S_ISDIR(about.st_mode);
    const std::pair inode(about.st_dev, about.st_ino);
    if (const auto known = linked_.find(inode); is_linked && known != linked_.end()) {
      digest_ += hash(std::to_string(known->second.content), metadata) + 1;  // unlike two files
      archive_entry_set_symlink(entry, nullptr);
      archive_entry_copy_hardlink(entry, known->second.first_path.c_str());
      if (--known->second.names_left == 0) linked_.erase(known);
      return tar_ ? written(archive_write_header(tar_, entry)) : Status();
    }
    const bool has_content = file && S_ISREG(about.st_mode);
    if (has_content) note_holes(entry, file, about);
    if (tar_) SKEP_TRY(written(archive_write_header(tar_, entry)));
    const uint64_t after = progress_.bytes + static_cast<uint64_t>(about.st_blocks) * S_BLKSIZE;
    SKEP_TRY_ASSIGN(const uint64_t content, has_content ? add_content(path, file, about) : 0);
    progress_.bytes = after;
    ++progress_.files;
    digest_ += hash(std::to_string(content), metadata);
    if (is_linked) linked_[inode] = {path, content, about.st_nlink - 1};
    return {};
  }

  // Returns the content's hash.
  Result<uint64_t> add_content(const std::string& path, const Descriptor& file,
                               const struct stat& about) {
    if (goal_ == Goal::digest) posix_fadvise(file.get(), 0, 0, POSIX_FADV_DONTNEED);
    const bool has_holes = archive_entry_sparse_count(entry_.get()) > 0;
    uint64_t sum = 0;
    for (off_t at = 0, data = -1; at < about.st_size; at += kPieceBytes) {
      const off_t end = std::min(at + kPieceBytes, about.st_size);
      std::string_view piece(zeros_.data(), static_cast<size_t>(end - at));
      if (has_holes && data < at) data = next_data(file, at, about.st_size);
      if (data < end) {
        SKEP_TRY_ASSIGN(piece, read_piece(path, file, at, piece.size()));
        if (!zeros_.starts_with(piece)) sum += hash(piece, static_cast<uint64_t>(at));
        progress_.bytes += piece.size();
        SKEP_TRY(step());
      }
      if (tar_) SKEP_TRY(written(archive_write_data(tar_, piece.data(), piece.size())));
    }
    struct stat now {};
    SKEP_TRY(must(fstat(file.get(), &now), path));
    if (now.st_mtime != about.st_mtime || now.st_mtim.tv_nsec != about.st_mtim.tv_nsec)
      changed_ = path;
    return sum;
  }

  Result<std::string_view> read_piece(const std::string& path, const Descriptor& file, off_t at,
                                      size_t size) {
    size_t done = 0;
    for (ssize_t got = 1; got > 0 && done < size; done += static_cast<size_t>(got)) {
      got = pread(file.get(), &buffer_[done], size - done, at + static_cast<off_t>(done));
      SKEP_TRY(must(got, path));
    }
    if (done < size) changed_ = path;
    std::memset(&buffer_[done], 0, size - done);
    return std::string_view(buffer_.data(), size);
  }

  const Goal goal_;
  const std::unique_ptr<archive, int (*)(archive*)> disk_{archive_read_disk_new(), &archive_free};
  const std::unique_ptr<archive_entry, void (*)(archive_entry*)> entry_{archive_entry_new(),
                                                                        &archive_entry_free};
  archive* tar_ = nullptr;  // never freed: after an error, that would complete it
  Compressor output_;
  Status sent_;  // the first error of output_
  std::map<std::pair<dev_t, ino_t>, Linked> linked_;
  const std::string zeros_ = std::string(kPieceBytes, '\0');
  std::string buffer_ = zeros_;
  Head progress_{Kind::progress};
  bool lacks_attributes_ = false;
  uint64_t steps_ = 0;
  uint64_t digest_ = 0;
  std::string changed_;  // the last file that changed while it was read
};

}  // namespace

Status measure() {
  SKEP_TRY(Walk(Walk::Goal::size).run());
  return {};
}

Status pack() {
  SKEP_TRY(Walk(Walk::Goal::archive).run());
  return {};
}

Result<uint64_t> digest_on_disk() {
  return Walk(Walk::Goal::digest).run();
}

}  // namespace skep::archiver
