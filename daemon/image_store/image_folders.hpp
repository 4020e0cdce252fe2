// The files of a manager's stored images, laid out as ROOT/IMAGE_DIGEST/BLOB_DIGEST.
//
// A blob shared by several images is one file with several hard links, so removing an image's
// folder frees exactly what no other image needs. A blob is renamed into place only after its
// digest was checked and it was synced. The folders have mode 0700.
//
// Runs on the loop. Disk I/O runs on another thread, one chunk at a time. Only one coroutine may
// change an image at a time. Errors: invalid for a malformed digest; those of storage::FileSystem.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "daemon/base/async/blocking_work.hpp"
#include "daemon/drivers/content_driver.hpp"
#include "daemon/storage/file_system.hpp"

namespace skep::image_store {

class ImageFolders {
 public:
  template <class T>
  using Reply = boost::asio::awaitable<Result<T>>;
  // A callback that supplies a blob's content, by writing all of it to the given sink.
  using Fill = std::function<Reply<void>(drivers::Sink)>;
  // Whether find() only checks that a blob's file exists, or also verifies its digest.
  enum class Check : uint8_t { name, content };

  static constexpr size_t kPieceBytes = 256 * 1024;

  // The folder `root` is created by the first write. Its parent folder must exist.
  explicit ImageFolders(std::string root) : root_(std::move(root)) {}

  // The digests of the images, complete or not.
  Reply<std::vector<std::string>> list();
  // The digests of the blobs of these images. Their content isn't checked.
  Reply<std::set<std::string>> list_blobs(std::set<std::string> images);
  // Reads kPieceBytes from `offset` on, or fewer at the end of the blob.
  Reply<std::string> read(std::string image, std::string blob, uint64_t offset);
  // Returns whether the folder of `image` has the blob. If the blob is missing there but another
  // image has it, it is first hard-linked from that image. A blob whose content turns out not to
  // match its digest is deleted. A blob that can't be read counts as missing, but stays on disk
  // until write() replaces it.
  Reply<bool> find(std::string image, std::string blob, Check check);
  // Stores a blob whose bytes come from `fill`. Errors: those of `fill`; invalid if the digest
  // doesn't match; exhausted if the blob would take disk space that the raft log needs.
  Reply<void> write(std::string image, drivers::Blob blob, Fill fill);
  Reply<void> remove(std::string image);

 private:
  struct Output;

  Result<std::string> image_path(const std::string& image) const;
  Result<std::string> blob_path(const std::string& image, const std::string& blob) const;
  // make_image_folder() creates an image's folder. link_from_another_image() creates the blob at
  // `path` as a hard link to another image's copy. Both block.
  Status make_image_folder(const std::string& path);
  Status link_from_another_image(const std::string& path);

  boost::asio::awaitable<bool> append(Output& output, std::string piece);
  Reply<void> write_and_rename(Output& output, std::string path, std::string digest, Fill fill);

  std::string root_;
  std::unique_ptr<storage::FileSystem> files_ = storage::machine_files();
  async::BlockingWork disk_;
};

}  // namespace skep::image_store
