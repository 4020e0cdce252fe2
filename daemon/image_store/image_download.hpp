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

// Connects to the manager at `address` (host:port). Errors: those of RpcClient::connect().
asio::awaitable<Result<std::unique_ptr<transport::RpcClient>>> dial_manager(
    std::string address, pki::NodeCredentials credentials);

// The config and the layers that a manifest lists, then the manifest itself. Errors: invalid.
Result<std::vector<drivers::Blob>> blobs_of_manifest(const std::string& text,
                                                     const std::string& digest);

// Gives all that `source` has to `sink`. Errors: the source's; cancelled if the sink declines.
asio::awaitable<Status> copy_pieces(drivers::Source source, drivers::Sink sink);

class ImageDownload {
 public:
  // Stores a blob. Must fail with `invalid` if its bytes have another digest.
  using Store = std::function<asio::awaitable<Status>(drivers::Source)>;

  // `managers` are addresses, the preferred one first.
  ImageDownload(model::StoredImage image, std::vector<std::string> managers,
                pki::NodeCredentials credentials)
      : image_(std::move(image)),
        managers_(std::move(managers)),
        credentials_(std::move(credentials)) {}

  // See blobs_of_manifest().
  asio::awaitable<Result<std::vector<drivers::Blob>>> blobs();
  // Calls `store` once for each manager that it tries. Other errors of `store` end the attempts.
  asio::awaitable<Status> copy(drivers::Blob blob, Store store);

  // Called before each piece, with the bytes of the blob that have arrived. May be empty.
  std::function<void(const drivers::Blob&, int64_t)> on_progress;

 private:
  struct Attempt;

  asio::awaitable<Result<std::optional<std::string>>> next_piece(Attempt& attempt);
  asio::awaitable<void> report_damage();

  model::StoredImage image_;
  std::vector<std::string> managers_;
  pki::NodeCredentials credentials_;
  std::unique_ptr<transport::RpcClient> client_;  // to the first of managers_; null before a dial
};

}  // namespace skep::image_store
