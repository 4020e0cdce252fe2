// Reads and writes tar archives. libarchive only parses and formats bytes; it touches no file.
//
// A copy with all metadata (Detail::exact) is written in the pax format, and any other in GNU
// tar's. Neither format limits name lengths or file sizes. libarchive warns about a file name that
// isn't valid in the locale, but preserves its bytes.
// SPDX-License-Identifier: Apache-2.0
#include <archive.h>
#include <archive_entry.h>
#include <endian.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>

#include <algorithm>
#include <charconv>
#include <cstring>
#include <memory>

#include "lib/archive/copy.hpp"

namespace skep::archiver {
namespace {

// Maps the kernel's ACL entry tags to libarchive's, in the order that the kernel requires.
constexpr std::pair<uint16_t, int> kAclTags[] = {
    {ACL_USER_OBJ, ARCHIVE_ENTRY_ACL_USER_OBJ},   {ACL_USER, ARCHIVE_ENTRY_ACL_USER},
    {ACL_GROUP_OBJ, ARCHIVE_ENTRY_ACL_GROUP_OBJ}, {ACL_GROUP, ARCHIVE_ENTRY_ACL_GROUP},
    {ACL_MASK, ARCHIVE_ENTRY_ACL_MASK},           {ACL_OTHER, ARCHIVE_ENTRY_ACL_OTHER}};

// Adds an ACL, given in the kernel's format, to the header.
void add_acl(archive_entry* header, int type, const std::string& bytes) {
  posix_acl_xattr_entry rule{};
  for (size_t at = sizeof(posix_acl_xattr_header); at + sizeof rule <= bytes.size();
       at += sizeof rule) {
    std::memcpy(&rule, &bytes[at], sizeof rule);
    for (const auto& [kernel_tag, tag] : kAclTags) {
      if (kernel_tag != le16toh(rule.e_tag)) continue;
      archive_entry_acl_add_entry(header, type, le16toh(rule.e_perm), tag,
                                  static_cast<int>(le32toh(rule.e_id)), nullptr);
    }
  }
}

// The header's ACL of this type, in the kernel's format.
std::string acl_of(archive_entry* header, int type) {
  const posix_acl_xattr_header version{htole32(POSIX_ACL_XATTR_VERSION)};
  std::string bytes(reinterpret_cast<const char*>(&version), sizeof version);
  for (const auto& [kernel_tag, wanted] : kAclTags) {
    int its_type = 0;
    int rights = 0;
    int tag = 0;
    int id = 0;
    const char* name = nullptr;
    archive_entry_acl_reset(header, type);
    while (archive_entry_acl_next(header, type, &its_type, &rights, &tag, &id, &name) ==
           ARCHIVE_OK) {
      const posix_acl_xattr_entry rule{htole16(kernel_tag), htole16(static_cast<uint16_t>(rights)),
                                       htole32(static_cast<uint32_t>(id))};
      if (tag == wanted) bytes.append(reinterpret_cast<const char*>(&rule), sizeof rule);
    }
  }
  return bytes;
}

Attributes attributes_in(archive_entry* header) {
  Attributes all;
  const char* escaped = nullptr;
  const void* value = nullptr;
  size_t size = 0;
  archive_entry_xattr_reset(header);
  while (archive_entry_xattr_next(header, &escaped, &value, &size) == ARCHIVE_OK) {
    // Writers escape the name of an attribute ("%3D" for "="), but libarchive doesn't undo that.
    std::string name = escaped;
    for (size_t at = 0; at + 2 < name.size(); ++at) {
      uint8_t byte = 0;
      char* const end = &name[at + 3];
      if (name[at] == '%' && std::from_chars(end - 2, end, byte, 16).ptr == end)
        name.replace(at, 3, 1, static_cast<char>(byte));
    }
    all[name].assign(static_cast<const char*>(value), size);
  }
  for (const auto& [name, type] : {std::pair(kAccessAcl, ARCHIVE_ENTRY_ACL_TYPE_ACCESS),
                                   {kDefaultAcl, ARCHIVE_ENTRY_ACL_TYPE_DEFAULT}}) {
    if (archive_entry_acl_count(header, type) > 0) all.emplace(name, acl_of(header, type));
  }
  return all;
}

std::string text_or(const char* text, const char* otherwise) {
  return text ? text : otherwise;
}

class TarReader {
 public:
  TarReader(const Input& input, Detail detail) : input_(input), exact_(detail == Detail::exact) {}

  Status run(const Sink& sink) {
    SKEP_TRY(parsed(archive_read_support_format_tar(tar_.get())));
    for (const auto support : {archive_read_support_format_empty, archive_read_support_filter_gzip,
                               archive_read_support_filter_bzip2, archive_read_support_filter_xz,
                               archive_read_support_filter_zstd}) {
      if (!exact_) SKEP_TRY(parsed(support(tar_.get())));
    }
    SKEP_TRY(parsed(archive_read_open(tar_.get(), this, nullptr, &read, nullptr)));
    archive_entry* header = nullptr;
    for (int got; (got = archive_read_next_header(tar_.get(), &header)) != ARCHIVE_EOF;) {
      if (got != ARCHIVE_WARN) SKEP_TRY(parsed(got));
      SKEP_TRY(entry_of(header).and_then(sink));
    }
    return parsed(ARCHIVE_OK);
  }

 private:
  static la_ssize_t read(archive*, void* context, const void** bytes) {
    TarReader& self = *static_cast<TarReader*>(context);
    if (self.piece_) self.piece_ = self.input_();
    if (!self.piece_) return -1;
    *bytes = self.piece_->data();
    return std::ssize(*self.piece_);
  }

  Status parsed(int result) const {
    SKEP_TRY(piece_);
    if (result == ARCHIVE_OK) return {};
    const std::string why = text_or(archive_error_string(tar_.get()), "it is truncated");
    return fail(ErrorKind::invalid, (exact_ ? "the archive is damaged: " : "bad archive: ") + why);
  }

  Result<Entry> entry_of(archive_entry* header) {
    Entry entry{.name = text_or(archive_entry_pathname(header), ""),
                .about = *archive_entry_stat(header),
                .symlink = text_or(archive_entry_symlink(header), ""),
                .hardlink = text_or(archive_entry_hardlink(header), "")};
    if (!exact_ || !archive_entry_atime_is_set(header))
      entry.about.st_atim = exact_ ? timespec{0, UTIME_NOW} : entry.about.st_mtim;
    if (exact_) entry.attributes = attributes_in(header);
    unsigned long set = 0, cleared = 0;
    if (exact_) archive_entry_fflags(header, &set, &cleared);
    entry.flags = static_cast<int>(set);
    // Reject a tar entry that is a hard link but also carries file content. That content would be
    // lost, because we never write to an existing file.
    if (exact_ && !entry.hardlink.empty() && entry.about.st_size > 0)
      return fail(ErrorKind::invalid, "can't extract " + entry.name + ": a hard link has content");
    if (S_ISREG(entry.about.st_mode) && entry.hardlink.empty())
      entry.content = [this](const PieceSink& take) { return read_content(take); };
    return entry;
  }

  Status read_content(const PieceSink& take) {
    const void* bytes = nullptr;
    size_t size = 0;
    la_int64_t at = 0;
    for (int got; (got = archive_read_data_block(tar_.get(), &bytes, &size, &at)) != ARCHIVE_EOF;) {
      SKEP_TRY(parsed(got));
      SKEP_TRY(take(at, {static_cast<const char*>(bytes), size}));
    }
    return {};
  }

  const Input& input_;
  const bool exact_;
  Result<std::string_view> piece_;  // the last that was read
  const std::unique_ptr<archive, int (*)(archive*)> tar_{archive_read_new(), &archive_free};
};

class TarWriter {
 public:
  explicit TarWriter(const Output& output) : output_(output) {}

  Status run(Detail detail, const Source& source) {
    if (detail == Detail::exact) {
      SKEP_TRY(written(archive_write_set_format_pax(tar_)));
      SKEP_TRY(written(archive_write_set_options(tar_, "xattrheader=SCHILY")));  // as GNU tar does
    } else {
      SKEP_TRY(written(archive_write_set_format_gnutar(tar_)));
    }
    SKEP_TRY(written(archive_write_set_bytes_per_block(tar_, kBlockBytes)));
    SKEP_TRY(written(archive_write_set_bytes_in_last_block(tar_, 1)));
    SKEP_TRY(written(archive_write_open(tar_, this, nullptr, &write, nullptr)));
    SKEP_TRY(source([this](const Entry& entry) { return add(entry); }));
    return written(archive_write_close(tar_));
  }

 private:
  static constexpr int kBlockBytes = 64 << 10;  // what a pipe holds

  static la_ssize_t write(archive*, void* context, const void* bytes, size_t size) {
    TarWriter& self = *static_cast<TarWriter*>(context);
    if (self.sent_) self.sent_ = self.output_({static_cast<const char*>(bytes), size});
    return self.sent_ ? static_cast<la_ssize_t>(size) : -1;
  }

  Status written(la_ssize_t result) const {
    if (result >= ARCHIVE_WARN || !sent_) return sent_;
    return fail(ErrorKind::internal,
                "writing the archive: " + text_or(archive_error_string(tar_), "failed"));
  }

  Status add(const Entry& entry) {
    SKEP_TRY(written(archive_write_header(tar_, header_of(entry))));
    if (!entry.content) return {};
    off_t end = 0;
    const PieceSink append = [&](off_t at, std::string_view bytes) -> Status {
      // libarchive must be given zeros for a sparse file's holes, although it doesn't store them.
      for (; end < at; end += kPieceBytes) {
        const size_t size = static_cast<size_t>(std::min(at - end, kPieceBytes));
        SKEP_TRY(written(archive_write_data(tar_, zeros_.data(), size)));
      }
      end = at + std::ssize(bytes);
      return written(bytes.empty() ? 0 : archive_write_data(tar_, bytes.data(), bytes.size()));
    };
    SKEP_TRY(entry.content(append));
    return append(entry.about.st_size, {});
  }

  archive_entry* header_of(const Entry& entry) {
    archive_entry* const header = archive_entry_clear(header_.get());
    const std::string name = S_ISDIR(entry.about.st_mode) ? entry.name + "/" : entry.name;
    archive_entry_copy_pathname(header, name.c_str());
    archive_entry_copy_stat(header, &entry.about);
    archive_entry_unset_atime(header);
    archive_entry_unset_ctime(header);
    archive_entry_set_fflags(header, static_cast<unsigned long>(entry.flags), 0);
    if (!entry.hardlink.empty()) {
      archive_entry_copy_hardlink(header, entry.hardlink.c_str());
    } else if (!entry.symlink.empty()) {
      archive_entry_copy_symlink(header, entry.symlink.c_str());
    }
    for (const auto& [start, size] : entry.extents)
      archive_entry_sparse_add_entry(header, start, size);
    for (const auto& [key, value] : entry.attributes) {
      if (key == kAccessAcl) {
        add_acl(header, ARCHIVE_ENTRY_ACL_TYPE_ACCESS, value);
      } else if (key == kDefaultAcl) {
        add_acl(header, ARCHIVE_ENTRY_ACL_TYPE_DEFAULT, value);
      } else {
        archive_entry_xattr_add_entry(header, key.c_str(), value.data(), value.size());
      }
    }
    return header;
  }

  const Output& output_;
  // Deliberately leaked. Freeing it would write tar's end-of-archive marker, so an archive cut
  // short by an error would look complete.
  archive* const tar_ = archive_write_new();
  const std::unique_ptr<archive_entry, void (*)(archive_entry*)> header_{archive_entry_new(),
                                                                         &archive_entry_free};
  const std::string zeros_ = std::string(kPieceBytes, '\0');
  Status sent_;  // the first error of output_
};

}  // namespace

Status drain(const Input& input) {
  while (true) {
    SKEP_TRY_ASSIGN(const std::string_view piece, input());
    if (piece.empty()) return {};
  }
}

Status read_tar(const Input& input, Detail detail, const Sink& sink) {
  return TarReader(input, detail).run(sink);
}

Status write_tar(const Output& output, Detail detail, const Source& source) {
  return TarWriter(output).run(detail, source);
}

}  // namespace skep::archiver
