// Lists, hashes and packs a project's folder. The list comes first, so that a folder that is too
// large is refused before any of it is read.
// SPDX-License-Identifier: Apache-2.0
#include "cli/stack/folder_archive.hpp"

#include <archive.h>
#include <archive_entry.h>
#include <fmt/core.h>
#include <sys/stat.h>

#include <filesystem>

#include "cli/commands/image_files.hpp"
#include "core/base/text.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::cli {
namespace {

// Every manager stores the files, and every deploy reads them all.
constexpr off_t kUploadBytesMax = 1 << 30;
constexpr size_t kUploadFilesMax = 100'000;
constexpr off_t kUploadPieceBytes = 512 << 10;  // more than kKeysBytesMax; see FileHash::add()
constexpr size_t kVersionDigits = 24;
constexpr uint64_t kFilesPerPiece = 64;      // on average; fewer would compress less well
constexpr size_t kKeysBytesMax = 480 << 10;  // fits a secret

struct ListedFile {
  std::string path;
  struct stat about {};  // the size is 0, unless it is a regular file
  std::string link{};    // the text of a symbolic link
};
using FileList =
    std::map<std::string, ListedFile>;  // by name in the archive, so folders come first

tl::unexpected<Error> cant_read(const std::string& path, int number) {
  return fail(ErrorKind::invalid, os::Error{number, "can't read " + path}.message());
}

Result<FileList> list_upload(const compose::Upload& upload) {
  FileList files;
  off_t bytes = 0;
  const auto add = [&](const std::string& name, ListedFile file) -> Status {
    if (!S_ISREG(file.about.st_mode)) file.about.st_size = 0;
    bytes += file.about.st_size;
    files[name] = std::move(file);
    if (bytes <= kUploadBytesMax && files.size() <= kUploadFilesMax) return {};
    return fail(ErrorKind::too_large,
                upload.shown +
                    " is too large to send, with over 1 GiB or 100000 files; use a named volume, "
                    "and fill it with `skep volume restore`");
  };
  const auto name_of = [](const std::string& subpath) {
    return subpath.empty() ? "." : "./" + subpath;
  };
  const auto add_folders_above = [&](std::string name) {
    while (name != ".") {
      name.resize(name.rfind('/'));
      if (!files.contains(name)) files[name].about.st_mode = S_IFDIR | 0755;
    }
  };
  constexpr mode_t kEmptyFile =
      S_IFREG | 0600;  // Traefik refuses an acme.json that others can read
  for (const auto& [subpath, is_file] : upload.hollow) {
    files[name_of(subpath)].about.st_mode = is_file ? kEmptyFile : S_IFDIR | 0755;
    add_folders_above(name_of(subpath));
  }
  if (upload.hollow.contains(upload.subpath)) return files;
  ListedFile top{upload.path};
  if (::stat(top.path.c_str(), &top.about) != 0) {
    if (errno != ENOENT || !upload.is_file) return cant_read(top.path, errno);
    top.about.st_mode = kEmptyFile;
  }
  add_folders_above(name_of(upload.subpath));
  SKEP_TRY(add(name_of(upload.subpath), top));
  if (upload.is_file) return files;
  std::error_code error;
  ListedFile file = top;
  for (std::filesystem::recursive_directory_iterator next(top.path, error), end;
       !error && next != end; next.increment(error)) {
    file = ListedFile{next->path().string()};
    const std::string name =
        name_of(upload.subpath) + "/" + next->path().lexically_relative(top.path).string();
    if (upload.hollow.contains(name.substr(2))) {
      next.disable_recursion_pending();
      continue;
    }
    if (::lstat(file.path.c_str(), &file.about) != 0) return cant_read(file.path, errno);
    const mode_t mode = file.about.st_mode;
    if (S_ISLNK(mode)) file.link = std::filesystem::read_symlink(file.path, error).string();
    if (error) break;
    if (S_ISREG(mode) || S_ISDIR(mode) || S_ISLNK(mode)) SKEP_TRY(add(name, file));
  }
  if (error) return cant_read(file.path, error.value());
  return files;
}

// Writes a tar, and compresses it into a file. libarchive could do both in one writer, but an image
// needs the hash of the bytes in between.
class LayerWriter {
 public:
  LayerWriter(uint32_t own_uid, std::string salt) : own_uid_(own_uid), salt_(std::move(salt)) {}

  Status open(int file) {
    SKEP_TRY(zstd_.open(file_ = file));
    archive_write_set_format_gnutar(tar_.get());
    archive_write_set_bytes_per_block(tar_.get(), 0);  // so a piece ends where it is cut
    return written(archive_write_open(tar_.get(), this, nullptr, &compress, nullptr));
  }

  // Whether a piece begins at a file depends on that file alone. So an edit changes no piece but its own.
  Status begin_file(const std::string& name, ListedFile file) {
    if (name != ".") SKEP_TRY(written(archive_write_finish_entry(tar_.get())));
    if (model::fnv1a(name) % kFilesPerPiece == 0 || file.about.st_size >= kUploadPieceBytes)
      SKEP_TRY(cut());
    if (file.about.st_uid == own_uid_) file.about.st_uid = file.about.st_gid = 0;
    archive_entry* const header = archive_entry_clear(header_.get());
    archive_entry_copy_stat(header, &file.about);
    archive_entry_set_pathname(header, name.c_str());
    if (name == ".") archive_entry_set_uname(header, salt_.c_str());  // nodes go by the number
    if (!file.link.empty()) archive_entry_set_symlink(header, file.link.c_str());
    return written(archive_write_header(tar_.get(), header));
  }

  Status write(std::string_view bytes) {
    SKEP_TRY(written(archive_write_data(tar_.get(), bytes.data(), bytes.size())));
    return std::ssize(bytes) == kUploadPieceBytes ? cut() : Status();
  }

  const std::vector<off_t>& ends() const { return ends_; }

  // Returns the digest of the uncompressed tar.
  Result<std::string> finish() {
    SKEP_TRY(written(archive_write_close(tar_.get())));
    SKEP_TRY(end_piece());
    return "sha256:" + hash_.hex();
  }

 private:
  Status end_piece() {
    SKEP_TRY(zstd_.close());
    ends_.push_back(::lseek(file_, 0, SEEK_CUR));
    return {};
  }
  Status cut() {
    return end_piece().and_then([&] { return zstd_.open(file_); });
  }

  static la_ssize_t compress(archive*, void* context, const void* bytes, size_t count) {
    LayerWriter& self = *static_cast<LayerWriter*>(context);
    const std::string_view piece(static_cast<const char*>(bytes), count);
    self.hash_.add(piece);
    self.compressed_ = self.zstd_.write(piece);
    return self.compressed_ ? std::ssize(piece) : -1;
  }

  Status written(la_ssize_t result) const {
    if (result >= 0) return {};
    SKEP_TRY(compressed_);
    return fail_errno("can't write an archive", EINVAL);
  }

  using Archive = std::unique_ptr<archive, decltype(&archive_write_free)>;
  const uint32_t own_uid_;
  const std::string salt_;
  int file_ = -1;
  std::vector<off_t> ends_;
  os::Sha256 hash_;
  ZstdWriter zstd_;
  Status compressed_;                                      // the outcome of its last write
  Archive tar_{archive_write_new(), &archive_write_free};  // writes to those above when it is freed
  std::unique_ptr<archive_entry, decltype(&archive_entry_free)> header_{archive_entry_new(),
                                                                        &archive_entry_free};
};

// Appends a file to `tar`, without what differs between two checkouts.
Status add_key(const std::string& name, const ListedFile& file, const std::string& data,
               uint32_t own_uid, std::string& tar) {
  std::string bytes(kKeysBytesMax, '\0');  // outlives the writer, which adds to it when it is freed
  size_t size = 0;
  const std::unique_ptr<archive, decltype(&archive_write_free)> writer(archive_write_new(),
                                                                       &archive_write_free);
  const std::unique_ptr<archive_entry, decltype(&archive_entry_free)> header(archive_entry_new(),
                                                                             &archive_entry_free);
  const bool is_own = file.about.st_uid == own_uid;
  archive_entry_set_pathname(header.get(), name.c_str());
  archive_entry_set_mode(header.get(), S_IFREG | (file.about.st_mode & S_IRWXU) |
                                           ((file.about.st_mode & S_IROTH) != 0 ? 044 : 0));
  archive_entry_set_uid(header.get(), is_own ? 0 : file.about.st_uid);
  archive_entry_set_gid(header.get(), is_own ? 0 : file.about.st_gid);
  archive_entry_set_size(header.get(), std::ssize(data));
  archive_write_set_format_gnutar(writer.get());
  archive_write_set_bytes_per_block(writer.get(), 0);
  const bool is_written =
      archive_write_open_memory(writer.get(), bytes.data(), bytes.size(), &size) == ARCHIVE_OK &&
      archive_write_header(writer.get(), header.get()) == ARCHIVE_OK &&
      archive_write_data(writer.get(), data.data(), data.size()) == std::ssize(data) &&
      archive_write_finish_entry(writer.get()) == ARCHIVE_OK;
  tar.append(bytes, 0, size);
  if (is_written && tar.size() <= kKeysBytesMax) return {};
  return fail(ErrorKind::too_large, "with " + file.path +
                                        ", a folder has over 480 KiB of private keys and "
                                        ".env files, which travel as one secret; mount less of it");
}

// Reads all files. Also writes them to `layer`, unless that is null.
Result<FolderContents> read_upload(const compose::Upload& upload, uint32_t own_uid,
                                   LayerWriter* layer, WithKeys with_keys) {
  SKEP_TRY_ASSIGN(const FileList files, list_upload(upload));
  os::Sha256 version;
  std::string keys;
  std::vector<std::string> key_names;
  bool has_files = false;
  archiver::UploadList list;
  for (const auto& [name, file] : files) {
    off_t left = file.about.st_size;
    const Descriptor input(left == 0 ? -1 : ::open(file.path.c_str(), O_RDONLY | O_CLOEXEC));
    if (left > 0 && !input) return cant_read(file.path, errno);
    const auto next_piece = [&]() -> Result<std::string> {
      if (left == 0) return "";
      const auto wanted = static_cast<size_t>(std::min(left, kUploadPieceBytes));
      SKEP_TRY_ASSIGN(std::string piece, os::read_up_to(input.get(), wanted, file.path));
      if (piece.empty()) return fail(ErrorKind::invalid, file.path + " shrank while it was read");
      left -= std::ssize(piece);
      return piece;
    };
    SKEP_TRY_ASSIGN(std::string piece, next_piece());
    // A large file that merely contains a key, such as a database, is no key.
    const bool is_key = !piece.empty() && compose::is_confidential(name, left == 0 ? piece : "");
    const bool is_hollow = name != "." && upload.hollow.contains(name.substr(2));
    has_files |= !S_ISDIR(file.about.st_mode) && !compose::is_placeholder(name) && !is_hollow;
    if (is_key) SKEP_TRY(add_key(name, file, piece, own_uid, keys));
    if (is_key) key_names.push_back(name);
    LayerWriter* const output = is_key && with_keys == WithKeys::no ? nullptr : layer;
    if (!is_key)
      version.add(fmt::format("{} {} ", file.about.st_mode & (S_IFMT | S_IRWXU | S_IRWXO),
                              file.about.st_size) +
                  name + '\0' + file.link + '\0');
    if (output) SKEP_TRY(output->begin_file(name, file));
    archiver::FileHash hash(name, file.link);
    uint64_t size = 0;
    while (!piece.empty()) {
      if (!is_key) version.add(piece);
      hash.add(piece, std::exchange(size, size + piece.size()));
      if (output) SKEP_TRY(output->write(piece));
      SKEP_TRY_ASSIGN(piece, next_piece());
    }
    list[name] = {S_ISDIR(file.about.st_mode), size + file.link.size(), hash.value()};
  }
  if (!keys.empty()) keys.append(1024, '\0');  // a tar's end
  return FolderContents{version.hex().substr(0, kVersionDigits), std::move(keys),
                        std::move(key_names), has_files, std::move(list)};
}

}  // namespace

Result<FolderContents> read_folder(const compose::Upload& upload, uint32_t own_uid) {
  return read_upload(upload, own_uid, nullptr, WithKeys::no);
}

Result<FolderArchive> pack_folder(const compose::Upload& upload, uint32_t own_uid, WithKeys keys,
                                  const std::string& salt) {
  FolderArchive packed;
  SKEP_TRY_ASSIGN(packed.file, unnamed_file());
  LayerWriter layer(own_uid, salt);
  SKEP_TRY(layer.open(packed.file.get()));
  SKEP_TRY_ASSIGN(const FolderContents contents, read_upload(upload, own_uid, &layer, keys));
  packed.version = contents.version;
  SKEP_TRY_ASSIGN(packed.diff_id, layer.finish());
  packed.ends = layer.ends();
  return Result<FolderArchive>(std::move(packed));
}

}  // namespace skep::cli
