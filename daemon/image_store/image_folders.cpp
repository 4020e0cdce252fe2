// Reads and writes the blobs of stored images. A job on the disk thread may refer to its
// coroutine's variables, because the coroutine waits for the job even when cancelled.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/image_store/image_folders.hpp"

#include <unistd.h>

#include <filesystem>
#include <set>

#include "core/base/text.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::image_store {
namespace {

constexpr std::string_view kDigestPrefix = "sha256:";
constexpr std::string_view kDigestDigits = "0123456789abcdef";
// The disk space that must stay free after storing an image. It is twice the amount of free space
// below which a manager refuses writes (storage::SpaceLimits).
constexpr uint64_t kSpareDiskBytes = 256 << 20;

// Returns a digest's hex digits. Strict, since digests from other machines become file names.
Result<std::string> digits_of(const std::string& digest) {
  if (digest.size() == kDigestPrefix.size() + 64 && digest.starts_with(kDigestPrefix) &&
      digest.find_first_not_of(kDigestDigits, kDigestPrefix.size()) == std::string::npos) {
    return digest.substr(kDigestPrefix.size());
  }
  return fail(ErrorKind::invalid, "a blob must be named by its SHA-256 digest");
}

}  // namespace

// A blob that is being written.
struct ImageFolders::Output {
  std::string path;
  std::unique_ptr<storage::File> file;
  uint64_t size = 0;
  os::Sha256 hash;
  Status written;
};

Result<std::string> ImageFolders::image_path(const std::string& image) const {
  SKEP_TRY_ASSIGN(const std::string digits, digits_of(image));
  return root_ + "/" + digits;
}

Result<std::string> ImageFolders::blob_path(const std::string& image,
                                            const std::string& blob) const {
  SKEP_TRY_ASSIGN(const std::string folder, image_path(image));
  SKEP_TRY_ASSIGN(const std::string digits, digits_of(blob));
  return folder + "/" + digits;
}

Status ImageFolders::make_image_folder(const std::string& path) {
  if (access(path.c_str(), F_OK) == 0) return {};
  for (const std::string& folder : {root_, path}) {
    SKEP_TRY(files_->make_folder(folder));
    SKEP_TRY(files_->sync_folder(storage::folder_of(folder)));
  }
  return {};
}

// Creates the blob at `path` as a hard link to another image's copy, if there is one.
Status ImageFolders::link_from_another_image(const std::string& path) {
  const std::string folder = storage::folder_of(path);
  SKEP_TRY(make_image_folder(folder));
  SKEP_TRY_ASSIGN(const std::vector<std::string> others, files_->list(root_));
  for (const std::string& other : others) {
    const std::string twin = root_ + "/" + other + path.substr(folder.size());
    if (link(twin.c_str(), path.c_str()) == 0) return files_->sync_folder(folder);
  }
  return {};
}

ImageFolders::Reply<std::vector<std::string>> ImageFolders::list() {
  std::vector<std::string> images;
  const std::function<Status()> job = [&]() -> Status {
    if (access(root_.c_str(), F_OK) != 0) return {};
    SKEP_TRY_ASSIGN(const std::vector<std::string> names, files_->list(root_));
    for (const std::string& name : names) {
      std::string digest = std::string(kDigestPrefix) + name;
      if (digits_of(digest)) images.push_back(std::move(digest));
    }
    return {};
  };
  SKEP_CO_TRY(co_await disk_.run(job));
  co_return images;
}

ImageFolders::Reply<std::set<std::string>> ImageFolders::list_blobs(std::set<std::string> images) {
  std::set<std::string> blobs;
  const std::function<Status()> job = [&]() -> Status {
    for (const std::string& image : images) {
      SKEP_TRY_ASSIGN(const std::string path, image_path(image));
      if (access(path.c_str(), F_OK) != 0) continue;  // this manager lacks it
      SKEP_TRY_ASSIGN(const std::vector<std::string> names, files_->list(path));
      for (const std::string& name : names) blobs.insert(std::string(kDigestPrefix) + name);
    }
    std::erase_if(blobs, [](const std::string& blob) { return !digits_of(blob); });
    return {};
  };
  SKEP_CO_TRY(co_await disk_.run(job));
  co_return blobs;
}

ImageFolders::Reply<std::string> ImageFolders::read(std::string image, std::string blob,
                                                    uint64_t offset) {
  SKEP_CO_TRY_ASSIGN(const std::string path, blob_path(image, blob));
  std::string piece;
  const std::function<Status()> job = [&]() -> Status {
    SKEP_TRY_ASSIGN(const std::unique_ptr<storage::File> file, files_->open(path));
    SKEP_TRY_ASSIGN(piece, file->read(offset, kPieceBytes));
    return {};
  };
  SKEP_CO_TRY(co_await disk_.run(job));
  co_return piece;
}

ImageFolders::Reply<bool> ImageFolders::find(std::string image, std::string blob, Check check) {
  SKEP_CO_TRY_ASSIGN(const std::string path, blob_path(image, blob));
  const std::function<Status()> look = [&]() -> Status {
    if (access(path.c_str(), F_OK) == 0) return {};
    check = Check::content;
    return link_from_another_image(path);
  };
  SKEP_CO_TRY(co_await disk_.run(look));
  if (check == Check::name) co_return true;
  os::Sha256 hash;
  for (uint64_t offset = 0;; offset += kPieceBytes) {
    const Result<std::string> piece = co_await read(image, blob, offset);
    if (!piece) co_return false;  // the error may be temporary, and this may be the only copy
    hash.add(*piece);
    if (piece->size() < kPieceBytes) break;
  }
  if (hash.digest() == blob) co_return true;
  const std::function<Status()> discard = [&] { return files_->remove(path); };
  SKEP_CO_TRY(co_await disk_.run(discard));
  co_return false;
}

boost::asio::awaitable<bool> ImageFolders::append(Output& output, std::string piece) {
  const std::function<Status()> job = [&] {
    output.hash.add(piece);
    return output.file->write(output.size, piece);
  };
  output.written = co_await disk_.run(job);
  output.size += piece.size();
  co_return output.written.has_value();
}

ImageFolders::Reply<void> ImageFolders::write_and_rename(Output& output, std::string path,
                                                         std::string digest, Fill fill) {
  const drivers::Sink sink = [&](std::string piece) { return append(output, std::move(piece)); };
  const Status filled = co_await fill(sink);
  SKEP_CO_TRY(Status(output.written));
  if (!filled) co_return filled;
  if (output.hash.digest() != digest) {
    co_return fail(ErrorKind::invalid, "blob " + digest + " is damaged");
  }
  const std::function<Status()> job = [&]() -> Status {
    SKEP_TRY(output.file->sync());
    SKEP_TRY(files_->rename(output.path, path));
    return files_->sync_folder(storage::folder_of(path));
  };
  co_return co_await disk_.run(job);
}

// Writes the blob to a temporary file named "partial", and then renames it. After a crash or a
// cancellation, that file stays until the image is written to again or removed.
ImageFolders::Reply<void> ImageFolders::write(std::string image, drivers::Blob blob, Fill fill) {
  SKEP_CO_TRY_ASSIGN(const std::string path, blob_path(image, blob.digest));
  Output output;
  output.path = storage::folder_of(path) + "/partial";
  const std::function<Status()> create = [&]() -> Status {
    SKEP_TRY(make_image_folder(storage::folder_of(path)));
    SKEP_TRY(files_->remove(output.path));
    SKEP_TRY_ASSIGN(const uint64_t room, files_->free_bytes(root_));
    if (room < kSpareDiskBytes + static_cast<uint64_t>(blob.size)) {
      return fail(ErrorKind::exhausted,
                  "the disk of " + root_ + " is too full for the image; free some space there");
    }
    SKEP_TRY_ASSIGN(output.file, files_->create(output.path));
    return {};
  };
  SKEP_CO_TRY(co_await disk_.run(create));
  const Status written = co_await write_and_rename(output, path, blob.digest, std::move(fill));
  if (written) co_return written;
  const std::function<Status()> discard = [&] {
    output.file.reset();
    return files_->remove(output.path);
  };
  SKEP_CO_TRY(co_await disk_.run(discard));
  co_return written;
}

ImageFolders::Reply<void> ImageFolders::remove(std::string image) {
  SKEP_CO_TRY_ASSIGN(const std::string path, image_path(image));
  const std::function<Status()> job = [&]() -> Status {
    std::error_code error;
    std::filesystem::remove_all(path, error);
    if (error) return fail(ErrorKind::unavailable, path + ": " + error.message());
    return {};
  };
  co_return co_await disk_.run(job);
}

}  // namespace skep::image_store
