// Extracts a tar with libarchive. Owners go by their numbers. An owner, mode or attribute that the file
// system refuses is an error: a database with other owners doesn't start.
// SPDX-License-Identifier: Apache-2.0
#include <archive.h>
#include <archive_entry.h>
#include <fcntl.h>

#include <cerrno>
#include <charconv>
#include <cstring>
#include <map>

#include "daemon/archive/files.hpp"

namespace skep::archiver {
namespace {

constexpr int kRules = ARCHIVE_EXTRACT_OWNER | ARCHIVE_EXTRACT_PERM | ARCHIVE_EXTRACT_TIME |
                       ARCHIVE_EXTRACT_ACL | ARCHIVE_EXTRACT_XATTR |
                       ARCHIVE_EXTRACT_SECURE_SYMLINKS | ARCHIVE_EXTRACT_SECURE_NODOTDOT |
                       ARCHIVE_EXTRACT_SECURE_NOABSOLUTEPATHS;
// libarchive keeps a record and the path of each folder in memory, to set its time at the end.
constexpr size_t kFolderRecordBytes = 256;
constexpr size_t kFolderMemoryBytesMax = size_t{1} << 30;
// The disk starts on a file of this size while the next ones arrive.
constexpr la_int64_t kEarlyFlushBytes = 1 << 20;

// Writers escape the name of an attribute ("%3D" for "="), but libarchive doesn't undo that.
void unescape_attributes(archive_entry* entry) {
  std::map<std::string, std::string> all;
  const char* escaped = nullptr;
  const void* value = nullptr;
  size_t size = 0;
  archive_entry_xattr_reset(entry);
  while (archive_entry_xattr_next(entry, &escaped, &value, &size) == ARCHIVE_OK) {
    std::string name = escaped;
    for (size_t at = 0; at + 2 < name.size(); ++at) {
      uint8_t byte = 0;
      char* const end = &name[at + 3];
      if (name[at] == '%' && std::from_chars(end - 2, end, byte, 16).ptr == end)
        name.replace(at, 3, 1, static_cast<char>(byte));
    }
    all[name].assign(static_cast<const char*>(value), size);
  }
  archive_entry_xattr_clear(entry);
  for (const auto& [name, bytes] : all)
    archive_entry_xattr_add_entry(entry, name.c_str(), bytes.data(), bytes.size());
}

class Extraction {
 public:
  explicit Extraction(Decompressor& input) : input_(input) {}

  Status run() {
    SKEP_TRY(stored(archive_write_disk_set_options(disk_.get(), kRules)));
    SKEP_TRY(parsed(archive_read_support_format_tar(tar_.get())));
    SKEP_TRY(parsed(archive_read_open(tar_.get(), this, nullptr, &read, nullptr)));
    archive_entry* entry = nullptr;
    for (int got; (got = archive_read_next_header(tar_.get(), &entry)) != ARCHIVE_EOF;) {
      // A warning says that a name isn't ASCII. Its bytes are kept.
      if (got != ARCHIVE_WARN) SKEP_TRY(parsed(got));
      SKEP_TRY(add(entry));
    }
    while (piece_ && !piece_->empty()) piece_ = input_.read();  // up to the checksum
    SKEP_TRY(piece_);
    SKEP_TRY(stored(archive_write_close(disk_.get())));
    const timespec times[] = {{0, UTIME_OMIT}, root_time_};
    return must(utimensat(AT_FDCWD, ".", times, 0), "setting the volume's time");
  }

 private:
  static la_ssize_t read(archive*, void* context, const void** bytes) {
    Extraction& self = *static_cast<Extraction*>(context);
    if (self.piece_) self.piece_ = self.input_.read();
    // libarchive would accept a tar that ends between two files, without its end mark.
    if (self.piece_ && self.piece_->empty()) self.piece_ = truncated();
    if (!self.piece_) return -1;
    *bytes = self.piece_->data();
    return std::ssize(*self.piece_);
  }

  Status parsed(int result) const {
    SKEP_TRY(piece_);
    if (result == ARCHIVE_OK) return {};
    const char* why = archive_error_string(tar_.get());
    return fail(ErrorKind::invalid,
                std::string("the archive is damaged: ") + (why ? why : "no tar"));
  }

  Status stored(la_ssize_t result) const {
    if (result >= ARCHIVE_OK) return {};
    const char* why = archive_error_string(disk_.get());
    const std::string what = "can't extract " + path_ + (why ? std::string(": ") + why : "");
    errno = archive_errno(disk_.get());
    return errno > 0 ? must(-1, what) : fail(ErrorKind::invalid, what);
  }

  Status add(archive_entry* entry) {
    const char* path = archive_entry_pathname(entry);
    path_ = path ? path : "";
    if (archive_entry_filetype(entry) == AE_IFDIR)
      folder_bytes_ += kFolderRecordBytes + path_.size();
    if (folder_bytes_ > kFolderMemoryBytesMax)
      return fail(ErrorKind::too_large, "the archive has too many folders");
    // Its other name might be a FIFO, and opening that would never end.
    if (archive_entry_hardlink(entry) && archive_entry_size(entry) > 0)
      return fail(ErrorKind::invalid, "can't extract " + path_ + ": a hard link has content");
    if (path_ == "./") root_time_ = {archive_entry_mtime(entry), archive_entry_mtime_nsec(entry)};
    unescape_attributes(entry);
    SKEP_TRY(stored(archive_write_header(disk_.get(), entry)));
    const void* bytes = nullptr;
    size_t size = 0;
    la_int64_t at = 0;
    for (int got; (got = archive_read_data_block(tar_.get(), &bytes, &size, &at)) != ARCHIVE_EOF;) {
      SKEP_TRY(parsed(got));
      SKEP_TRY(stored(archive_write_data_block(disk_.get(), bytes, size, at)));
    }
    SKEP_TRY(stored(archive_write_finish_entry(disk_.get())));
    if (archive_entry_filetype(entry) == AE_IFREG &&
        archive_entry_size(entry) >= kEarlyFlushBytes) {
      const Descriptor file(open(path_.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK));
      sync_file_range(file.get(), 0, 0, SYNC_FILE_RANGE_WRITE);  // the final sync reports errors
    }
    return {};
  }

  Decompressor& input_;
  Result<std::string_view> piece_;  // the last that was read
  const std::unique_ptr<archive, int (*)(archive*)> tar_{archive_read_new(), &archive_free};
  const std::unique_ptr<archive, int (*)(archive*)> disk_{archive_write_disk_new(), &archive_free};
  std::string path_;  // of the current entry
  size_t folder_bytes_ = 0;
  timespec root_time_{0, UTIME_OMIT};  // libarchive sets that of an existing folder too early
};

}  // namespace

Status unpack(Decompressor& input) {
  return Extraction(input).run();
}

}  // namespace skep::archiver
