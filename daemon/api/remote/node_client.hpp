// The HTTP client with which a manager calls the Docker Engine API of any node, including itself.
//
// Each request opens its own API tunnel, a byte stream to the node (daemon/transport/tunnel.hpp).
// The node serves it with the permissions of the user who called the manager. The response is
// streamed with flow control. Destroying the NodeReply ends the request on the node.
//
// Everything runs on the event loop. Like any Asio operation, a cancelled call returns an error or
// throws; after that, the NodeReply may only be destroyed.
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
  // The flow-control window: how many unread bytes the node may send. See Tunnel::widen().
  size_t window_bytes = transport::Tunnel::kWindowBytes;
};

class NodeReply {
 public:
  virtual ~NodeReply() = default;

  // Returns the next piece of the response's body, or nullopt at its end. A piece has between 1
  // byte and 64 KiB, and may end anywhere. There is no timeout. Only one call may be pending.
  // Errors: unavailable, naming the node, if the body is cut short or the node is declared down.
  virtual asio::awaitable<Result<std::optional<std::string>>> read() = 0;
  // For a node that has hijacked the connection: sends it bytes, and then the end of its input. The
  // first has no timeout, and fails if the node has stopped reading.
  virtual asio::awaitable<Status> write(std::string bytes) = 0;
  virtual void end_input() = 0;
  // Succeeds if the HTTP status is below 400. Otherwise reads the body, and returns an error with
  // the node's name, its message, and the ErrorKind for that status.
  virtual asio::awaitable<Status> check() = 0;
};

// Sends `request` to `node` on behalf of the user who sent `asker`. Succeeds once the response's
// headers have arrived, even with an HTTP error status. Errors name the node:
//   unavailable   immediately if it is down or not connected, or there is no leader; also if it
//                 doesn't connect back in 5 s or answer in 15 s, or too many API tunnels are open
//   not_found     no such node
//   precondition  this node isn't a manager, and `node` is a different node
// The references must stay valid until the call returns.
asio::awaitable<Result<std::unique_ptr<NodeReply>>> ask_node(Context& context, const Request& asker,
                                                             model::NodeId node,
                                                             NodeRequest request);

// Whether the message of an error begins with "node NAME: ".
enum class NodeInErrors { named, omitted };

// Sends a request without a body, and returns the whole body of the answer. That body may take
// another 15 s after the header. Errors: those of ask_node() and of NodeReply; too_large beyond
// `bytes_max`.
asio::awaitable<Result<std::string>> fetch_from_node(Context& context, const Request& asker,
                                                     model::NodeId node, std::string method,
                                                     std::string target, size_t bytes_max,
                                                     NodeInErrors naming = NodeInErrors::named);

// Fails with too_large if `count` nodes are too many to query for one request. `instead` is advice
// for the user, added to the message.
Status may_ask_nodes(size_t count, const std::string& instead);
// Staggers the requests to many nodes, because many TLS handshakes at once would stall the event
// loop. Sleeps until `begun` plus a delay that grows with `index`, and is zero for the first few.
asio::awaitable<void> wait_to_ask(base::MonoTime begun, size_t index);

// Calls step(0) to step(count - 1), many concurrently. After `limit` it cancels the running calls
// and skips the rest. All calls have ended when it returns. The caller must not cancel it.
asio::awaitable<void> for_many_nodes(Context& context, size_t count,
                                     std::function<asio::awaitable<void>(size_t)> step,
                                     std::chrono::seconds limit = std::chrono::seconds(20));

constexpr size_t kInspectBytesMax = 4 << 20;  // as large as a spec may be
using BodyCheck = std::function<Status(std::string_view)>;

// Proxies `request` to `path` (escaped, without version and query) on `node`, with no timeout.
// Relays plain and streamed responses, and hijacked connections in both directions. Of the node's
// headers, only Content-Type and kPathStatField are passed on. If `check` is set, the response is
// buffered, up to kInspectBytesMax, and a successful response's body must pass `check`. Errors:
// those of ask_node() and of Exchange::read_body().
Answer relay_to_node(Context& context, const Request& request, model::NodeId node, std::string path,
                     Exchange& exchange, BodyCheck check);

}  // namespace skep::api
