// Reads the blobs of one stored image from the managers, on a connection of its own.
//
// It asks for one piece at a time, so a slow disk here costs a manager no memory. It stays with a
// manager until that fails, lacks a blob or sends a damaged one, and then tries the next. A manager
// that sent a damaged blob is told so, and repairs its copy.
//
// Runs on the loop, one call at a time. Errors: unavailable, with each manager's reason.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/model/objects.hpp"
#include "daemon/drivers/content_driver.hpp"
#include "daemon/transport/rpc_client.hpp"

namespace skep::image_store {

namespace asio = boost::asio;

// Connects to the manager at `address` (host:port). `timeouts` is as in transport::ClientOptions.
// Errors: those of RpcClient::connect().
asio::awaitable<Result<std::unique_ptr<transport::RpcClient>>> dial_manager(
    std::string address, pki::NodeCredentials credentials, transport::SharedTimeouts timeouts);

// Returns an image's blobs: the config and layers in its manifest `text`, then the manifest itself.
// Errors: invalid.
Result<std::vector<drivers::Blob>> blobs_of_manifest(const std::string& text,
                                                     const std::string& digest);

// Sets the digest, media type and manifest size of `image`. A single-platform image takes them from
// its manifest. For a multi-platform image they describe an OCI index of all its manifests, which
// is built here but not stored. Errors: too_large if a manifest exceeds 256 KiB.
Status set_digest(model::StoredImage& image);

// Copies all of `source` to `sink`. Errors: the source's; cancelled if the sink returns false.
asio::awaitable<Status> copy_pieces(drivers::Source source, drivers::Sink sink);

class ImageDownload {
 public:
  // Stores a blob. Must fail with `invalid` if its bytes have another digest.
  using Store = std::function<asio::awaitable<Status>(drivers::Source)>;

  // `managers` are addresses, the preferred one first. The caller keeps `timeouts` for a retry.
  ImageDownload(model::StoredImage image, std::vector<std::string> managers,
                pki::NodeCredentials credentials, transport::SharedTimeouts timeouts)
      : image_(std::move(image)),
        managers_(std::move(managers)),
        credentials_(std::move(credentials)),
        timeouts_(std::move(timeouts)) {}

  // Downloads one platform's manifest, and returns its blobs: config, layers and the manifest
  // itself.
  asio::awaitable<Result<std::vector<drivers::Blob>>> blobs(model::PlatformManifest platform);
  // Downloads `blob` into `store`. If a manager fails or sends damaged data, calls `store` again
  // with the next manager. Any other error of `store` is returned at once.
  asio::awaitable<Status> copy(drivers::Blob blob, Store store);

  // Optional. Called before each chunk, with the number of the blob's bytes received so far.
  std::function<void(const drivers::Blob&, int64_t)> on_progress;

 private:
  struct Attempt;

  asio::awaitable<Result<std::optional<std::string>>> next_piece(Attempt& attempt);
  asio::awaitable<void> report_damage();

  model::StoredImage image_;
  std::vector<std::string> managers_;
  pki::NodeCredentials credentials_;
  transport::SharedTimeouts timeouts_;
  std::unique_ptr<transport::RpcClient> client_;  // to the first of managers_; null before a dial
};

}  // namespace skep::image_store
