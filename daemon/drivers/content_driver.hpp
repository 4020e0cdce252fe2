// Typed client for skep.runtime.content/1: the bytes of the node's images, as blobs and archives.
//
// Bytes travel through a FIFO that lives as long as the call. Each side waits for the other, so a
// transfer holds one piece in memory, whatever its size. Transfers have no deadline: cancel the
// coroutine to give up. skep/runtime_optional.h has the contract of each call.
//
// All calls run on the loop. Errors: the driver's own; a Source's; ErrorKind::cancelled if a Sink
// declines; ErrorKind::unimplemented if the driver lacks the interface.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/images/removal.hpp"
#include "daemon/drivers/runtime_driver.hpp"

namespace skep::drivers {

// Gives the next piece, or nullopt at the end. Must end early if its coroutine is cancelled.
using Source = std::function<boost::asio::awaitable<Result<std::optional<std::string>>>()>;
// Takes the next piece, of 64 KiB at most. Returns false to end the transfer.
using Sink = std::function<boost::asio::awaitable<bool>(std::string)>;

// Whether an image may be removed when the disk fills.
enum class Keep : uint8_t { no, yes };

class ContentDriver {
 public:
  template <class T>
  using Reply = boost::asio::awaitable<Result<T>>;

  // `plugin` must outlive this object; null offers nothing. `folder` exists, and holds the FIFOs.
  ContentDriver(Plugin* plugin, std::string folder)
      : runtime_(plugin), folder_(std::move(folder)) {}

  // The blobs among `digests` that the node has.
  Reply<std::vector<Blob>> stat(std::vector<std::string> digests);
  Reply<ImageManifest> manifest(std::string reference_or_id);
  // A missing blob is not_found, before `sink` gets anything.
  Reply<void> read(std::string digest, int64_t offset, Sink sink);
  // Verifies the digest. The blob stays for an hour, or for as long as an image has it.
  Reply<void> write(std::string digest, Source source);
  // `image` is a reference, an id, or the digest of a manifest whose blobs are all here. `name` is
  // fully qualified, with a tag or a digest.
  Reply<void> tag(std::string image, std::string name, Keep keep);

  // With Keep::no the images get only their ids, and their names are merely reported. After an
  // error the node has none of them.
  Reply<std::vector<LoadedImage>> load(Source source, Keep keep);
  // A missing image is not_found, before `sink` gets anything.
  Reply<void> save(std::vector<std::string> references_or_ids, Sink sink);
  // Returns the manifest that the registry now has. `on_progress` may be empty.
  Reply<Blob> push(std::string reference, std::optional<RegistryAuth> auth,
                   std::function<void(PullProgress)> on_progress);
  // The used and free space of the file system that stores the images.
  Reply<images::DiskSpace> space();

 private:
  RuntimeClient runtime_;
  std::string folder_;
};

// A path in a container.
struct ContainerPath {
  std::string id;
  std::string path;
  // The mounts to set up for a stopped container. Absent if the container has a process.
  std::optional<std::vector<ContainerMount>> mounts{};
};

struct ExtractRules {
  bool as_user = false;     // the container's user owns the files, whatever the archive says
  bool keep_kinds = false;  // a folder and a file never replace each other
};

// Typed client for skep.runtime.files/1: a container's files, as tar archives.
//
// Bytes travel as for ContentDriver, with the same rules and errors.
class FilesDriver {
 public:
  // The arguments are those of ContentDriver.
  FilesDriver(Plugin* plugin, std::string folder) : runtime_(plugin), folder_(std::move(folder)) {}

  boost::asio::awaitable<Result<FileFacts>> stat(ContainerPath where);
  boost::asio::awaitable<Status> read(ContainerPath where, Sink sink);
  boost::asio::awaitable<Status> write(ContainerPath where, ExtractRules rules, Source source);

 private:
  RuntimeClient runtime_;
  std::string folder_;
};

}  // namespace skep::drivers
