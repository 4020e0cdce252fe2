// Lists, hashes and packs a project's folder. The list comes first, so that a folder that is too
// large is refused before any of it is read.
// SPDX-License-Identifier: Apache-2.0
#include "cli/stack/folder_archive.hpp"

#include <archive.h>
#include <archive_entry.h>
#include <fmt/core.h>
#include <sys/stat.h>

#include <filesystem>

#include "cli/stack/image_files.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"

namespace skep::cli {
namespace {

// Every manager stores the files, and every deploy reads them all.
constexpr off_t kUploadBytesMax = 1 << 30;
constexpr size_t kUploadFilesMax = 100'000;
constexpr off_t kUploadPieceBytes = 256 << 10;
constexpr size_t kVersionDigits = 24;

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
  ListedFile top{upload.path};
  if (::stat(top.path.c_str(), &top.about) != 0) {
    if (errno != ENOENT || upload.subpath.empty()) return cant_read(top.path, errno);
    top.about.st_mode = S_IFREG | 0600;  // Traefik refuses an acme.json that others can read
  }
  files["."].about.st_mode = S_IFDIR | 0755;  // around a single file
  SKEP_TRY(add(upload.subpath.empty() ? "." : "./" + upload.subpath, top));
  if (!upload.subpath.empty()) return files;
  std::error_code error;
  ListedFile file = top;
  for (std::filesystem::recursive_directory_iterator next(top.path, error), end;
       !error && next != end; next.increment(error)) {
    file = ListedFile{next->path().string()};
    if (::lstat(file.path.c_str(), &file.about) != 0) return cant_read(file.path, errno);
    const mode_t mode = file.about.st_mode;
    if (S_ISLNK(mode)) file.link = std::filesystem::read_symlink(file.path, error).string();
    if (error) break;
    if (S_ISREG(mode) || S_ISDIR(mode) || S_ISLNK(mode))
      SKEP_TRY(add("./" + next->path().lexically_relative(top.path).string(), file));
  }
  if (error) return cant_read(file.path, error.value());
  return files;
}

// Writes a tar, and compresses it into a file. libarchive could do both in one writer, but an image
// needs the hash of the bytes in between.
class LayerWriter {
 public:
  explicit LayerWriter(uint32_t own_uid) : own_uid_(own_uid) {}

  Status open(int file) {
    SKEP_TRY(written(archive_write_add_filter_zstd(zstd_.get())));
    archive_write_set_format_raw(zstd_.get());
    archive_write_set_bytes_in_last_block(zstd_.get(), 1);
    SKEP_TRY(written(archive_write_open_fd(zstd_.get(), file)));
    archive_entry_set_filetype(header_.get(), AE_IFREG);
    SKEP_TRY(written(archive_write_header(zstd_.get(), header_.get())));
    archive_write_set_format_gnutar(tar_.get());
    return written(archive_write_open(tar_.get(), this, nullptr, &compress, nullptr));
  }

  Status begin_file(const std::string& name, ListedFile file) {
    if (file.about.st_uid == own_uid_) file.about.st_uid = file.about.st_gid = 0;
    archive_entry* const header = archive_entry_clear(header_.get());
    archive_entry_copy_stat(header, &file.about);
    archive_entry_set_pathname(header, name.c_str());
    if (!file.link.empty()) archive_entry_set_symlink(header, file.link.c_str());
    return written(archive_write_header(tar_.get(), header));
  }

  Status write(std::string_view bytes) {
    return written(archive_write_data(tar_.get(), bytes.data(), bytes.size()));
  }

  // Returns the digest of the uncompressed tar.
  Result<std::string> finish() {
    SKEP_TRY(written(archive_write_close(tar_.get())));
    SKEP_TRY(written(archive_write_close(zstd_.get())));
    return "sha256:" + hash_.finish();
  }

 private:
  static la_ssize_t compress(archive*, void* context, const void* bytes, size_t count) {
    LayerWriter& self = *static_cast<LayerWriter*>(context);
    self.hash_.add({static_cast<const char*>(bytes), count});
    return archive_write_data(self.zstd_.get(), bytes, count);
  }

  Status written(la_ssize_t result) const {
    if (result >= 0) return {};
    const int number = archive_errno(zstd_.get());
    return fail_errno("can't write an archive in TMPDIR or /var/tmp", number > 0 ? number : EINVAL);
  }

  using Archive = std::unique_ptr<archive, decltype(&archive_write_free)>;
  const uint32_t own_uid_;
  Sha256 hash_;
  Archive zstd_{archive_write_new(), &archive_write_free};
  Archive tar_{archive_write_new(), &archive_write_free};  // writes to those above when it is freed
  std::unique_ptr<archive_entry, decltype(&archive_entry_free)> header_{archive_entry_new(),
                                                                        &archive_entry_free};
};

// Reads all files, and returns their version. Also writes them to `layer`, unless that is null.
Result<std::string> read_upload(const compose::Upload& upload, LayerWriter* layer) {
  SKEP_TRY_ASSIGN(const FileList files, list_upload(upload));
  Sha256 version;
  for (const auto& [name, file] : files) {
    version.add(fmt::format("{} {} ", file.about.st_mode & (S_IFMT | S_IRWXU | S_IRWXO),
                            file.about.st_size) +
                name + '\0' + file.link + '\0');
    if (layer) SKEP_TRY(layer->begin_file(name, file));
    if (file.about.st_size == 0) continue;
    const Descriptor input(::open(file.path.c_str(), O_RDONLY | O_CLOEXEC));
    if (!input) return cant_read(file.path, errno);
    for (off_t left = file.about.st_size; left > 0;) {
      const auto wanted = static_cast<size_t>(std::min(left, kUploadPieceBytes));
      SKEP_TRY_ASSIGN(const std::string piece, os::read_up_to(input.get(), wanted, file.path));
      if (piece.empty()) return fail(ErrorKind::invalid, file.path + " shrank while it was read");
      version.add(piece);
      if (layer) SKEP_TRY(layer->write(piece));
      left -= std::ssize(piece);
    }
  }
  return version.finish().substr(0, kVersionDigits);
}

}  // namespace

Result<std::string> folder_version(const compose::Upload& upload) {
  return read_upload(upload, nullptr);
}

Result<FolderArchive> pack_folder(const compose::Upload& upload, uint32_t own_uid) {
  FolderArchive packed;
  SKEP_TRY_ASSIGN(packed.file, unnamed_file());
  LayerWriter layer(own_uid);
  SKEP_TRY(layer.open(packed.file.get()));
  SKEP_TRY_ASSIGN(packed.version, read_upload(upload, &layer));
  SKEP_TRY_ASSIGN(packed.diff_id, layer.finish());
  return Result<FolderArchive>(std::move(packed));
}

}  // namespace skep::cli
