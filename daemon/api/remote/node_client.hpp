// A manager's client for the Engine API of any node, itself included.
//
// Each request has a tunnel of its own (daemon/transport/tunnel.hpp), on which the node serves it
// with the permissions of the user who asked the manager. The body is read piece by piece, and the
// node sends no faster than the caller reads. Destroying the reply ends the request on the node.
//
// Everything runs on the daemon's loop. A cancelled call (as by `||`) returns an error or throws,
// like any Asio operation; the reply can then only be destroyed.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "daemon/api/handler/context.hpp"
#include "daemon/base/clock.hpp"

namespace skep::api {

struct NodeRequest {
  std::string method = "GET";
  std::string target;  // escaped path and query: "/containers/ID/logs?stdout=1"
  std::string body;    // JSON, or empty
  // How far the node may send ahead of the reader. See Tunnel::widen().
  size_t window_bytes = transport::Tunnel::kWindowBytes;
};

class NodeReply {
 public:
  virtual ~NodeReply() = default;

  // The body's next piece, of 1 byte to 64 KiB, or nullopt at its end. Pieces don't follow the
  // node's writes. Waits as long as the node lives. One call at a time. Errors: unavailable, naming
  // the node, if the body breaks off or the node is declared down.
  virtual asio::awaitable<Result<std::optional<std::string>>> read() = 0;
  // Succeeds for a status below 400. Otherwise reads the body and returns the node's name and
  // message, with the kind that fits the status.
  virtual asio::awaitable<Status> check() = 0;
};

// Sends `request` to `node` for the user who sent `asker`, and returns once the status and the
// headers have arrived, whatever the status. Errors name the node:
//   unavailable   it is down or not connected, or there is no leader (all at once); it
//                 doesn't dial within 5 s, or doesn't answer within 15 s; too many tunnels are open
//   not_found     no such node
//   precondition  this node isn't a manager, and `node` is another one
// The references must stay valid until the call returns.
asio::awaitable<Result<std::unique_ptr<NodeReply>>> ask_node(Context& context, const Request& asker,
                                                             model::NodeId node,
                                                             NodeRequest request);

// Sends a request without a body, and returns the whole body of the answer. That body may take
// another 15 s after the header. Errors: those of ask_node() and of NodeReply; too_large beyond
// `bytes_max`.
asio::awaitable<Result<std::string>> fetch_from_node(Context& context, const Request& asker,
                                                     model::NodeId node, std::string method,
                                                     std::string target, size_t bytes_max);

// Errors: too_large if one request may not ask `count` nodes. `instead` tells the user what to do.
Status may_ask_nodes(size_t count, const std::string& instead);
// Paces a request that asks many nodes, because many TLS handshakes at once would stall the loop.
// Waits until node number `index` is due, counted from `begun`. The first few nodes are due at
// once.
asio::awaitable<void> wait_to_ask(base::MonoTime begun, size_t index);

// Runs `step` for each index below `count`, many at a time. After 20 s it cancels the running steps
// and skips the rest. No step runs once this has returned. Requires: it isn't cancelled.
asio::awaitable<void> for_many_nodes(Context& context, size_t count,
                                     std::function<asio::awaitable<void>(size_t)> step);

constexpr size_t kInspectBytesMax = 4 << 20;  // as large as a spec may be
using BodyCheck = std::function<Status(std::string_view)>;

// Has `node` answer `request` at `path` (escaped, without version and query), and passes the answer
// on: whole, streamed, or hijacked in both directions. Waits as long as the client and the node
// live. A streamed body is passed on as it arrives. Of the node's header only the content type and
// kPathStatField are kept. Errors: those of ask_node() and of Exchange::read_body(). With `check`,
// the answer is buffered, up to kInspectBytesMax, and a successful answer must pass the check.
Answer relay_to_node(Context& context, const Request& request, model::NodeId node, std::string path,
                     Exchange& exchange, BodyCheck check);

}  // namespace skep::api
