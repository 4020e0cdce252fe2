// Reads and writes image blobs and archives through the runtime driver (skep.runtime.content/1).
//
// Bytes travel through a FIFO that lives as long as the call. Each side waits for the other, so
// even a large transfer holds only one chunk in memory. Transfers have no deadline: cancel the
// coroutine to give up. skep/runtime_optional.h has the contract of each call.
//
// All calls run on the loop. Errors: those of the driver or of the Source callback; cancelled if
// the Sink callback returns false; unimplemented if the driver lacks the interface.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/images/removal.hpp"
#include "daemon/drivers/runtime_driver.hpp"

namespace skep::drivers {

// Returns the next chunk to send, or nullopt at the end. Must return early if it is cancelled.
using Source = std::function<boost::asio::awaitable<Result<std::optional<std::string>>>()>;
// Receives the next chunk of data, of 64 KiB at most. Returns false to end the transfer.
using Sink = std::function<boost::asio::awaitable<bool>(std::string)>;

// A function that starts a driver call whose data passes through the FIFO at the path `fifo`.
template <class T>
using FifoCall = std::function<Client::Reply<T>(const std::string& fifo)>;

// These run a driver call with a new FIFO in `folder`. The first passes what the driver writes on to
// `sink`, and the second feeds it the bytes of `source`.
boost::asio::awaitable<Status> drain_fifo(std::string folder, Sink sink, FifoCall<void> call);
boost::asio::awaitable<Status> feed_fifo(std::string folder, Source source, FifoCall<void> call);

// Whether an image is protected from being removed when the disk fills.
enum class Keep : uint8_t { no, yes };

class ContentDriver {
 public:
  template <class T>
  using Reply = boost::asio::awaitable<Result<T>>;

  // `plugin` must outlive this object; if null, all calls fail. `folder` must exist, for the FIFOs.
  ContentDriver(Plugin* plugin, std::string folder)
      : runtime_(plugin), folder_(std::move(folder)) {}

  // The blobs among `digests` that the node has.
  Reply<std::vector<Blob>> stat(std::vector<std::string> digests);
  Reply<ImageManifest> manifest(std::string reference_or_id);
  // Streams a blob to `sink`. A missing blob fails with not_found before `sink` is called.
  Reply<void> read(std::string digest, int64_t offset, Sink sink);
  // Stores a blob and verifies its digest. It is kept for an hour, or as long as an image uses it.
  Reply<void> write(std::string digest, Source source);
  // Gives `image` the fully qualified `name`, which has a tag or a digest. `image` is a reference,
  // an id, or the digest of a manifest whose blobs are all on this node.
  Reply<void> tag(std::string image, std::string name, Keep keep);

  // Imports an image archive. With Keep::no, the images aren't tagged; their names are only
  // returned. In that mode the result also lists the archive's images for other platforms than this
  // node's, and their blobs are kept for an hour. On error none of the images is kept.
  Reply<std::vector<LoadedImage>> load(Source source, Keep keep);
  // Streams an image archive to `sink`. A missing image fails with not_found before any data.
  Reply<void> save(std::vector<std::string> references_or_ids, Sink sink);
  // Pushes an image to its registry, and returns the pushed manifest. `on_progress` may be empty.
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
  // If the container is stopped, the mounts that the driver must set up before it accesses `path`.
  // Absent if the container has a process.
  std::optional<std::vector<ContainerMount>> mounts{};
};

struct ExtractRules {
  bool as_user = false;     // the container's user owns the files, whatever the archive says
  bool keep_kinds = false;  // a folder and a file never replace each other
};

// Typed client for skep.runtime.files/1: reads and writes a container's files as tar archives.
//
// Bytes travel through a FIFO, with the same rules and errors as in ContentDriver.
class FilesDriver {
 public:
  // `plugin` must outlive this object; if null, all calls fail. `folder` must exist, for the FIFOs.
  FilesDriver(Plugin* plugin, std::string folder) : runtime_(plugin), folder_(std::move(folder)) {}

  boost::asio::awaitable<Result<FileFacts>> stat(ContainerPath where);
  boost::asio::awaitable<Status> read(ContainerPath where, Sink sink);
  boost::asio::awaitable<Status> write(ContainerPath where, ExtractRules rules, Source source);

 private:
  RuntimeClient runtime_;
  std::string folder_;
};

}  // namespace skep::drivers
