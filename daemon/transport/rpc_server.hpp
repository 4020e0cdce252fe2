// A manager's server for RPCs from other nodes.
//
// Accepts TLS connections, identifies each peer by its certificate, and dispatches requests to
// their handlers. It first checks, in order: the protocol version, the cluster, that the method
// exists, that the node wasn't removed, certificate expiry, the caller's permission, and the size.
// So handlers never see an unauthorized caller. A method without a handler returns "unimplemented".
//
// Handshakes, anonymous connections (no certificate, or an expired one) and authenticated
// connections have separate limits, so a flood of one kind can't crowd out another.
//
// Everything runs on the executor's loop; the server has no thread of its own.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "daemon/base/adaptive_timeouts.hpp"
#include "daemon/transport/call.hpp"
#include "daemon/transport/connection_slots.hpp"
#include "daemon/transport/rate_limit.hpp"

namespace skep::transport {

struct ServerOptions {
  pki::NodeCredentials credentials;
  // Returns true if the node was removed and its certificate must be rejected. Called for every
  // request.
  std::function<bool(model::NodeId)> removed;
  // Returns true if a manager has this IP address. Handshakes from managers count against a
  // separate limit, and are processed first.
  std::function<bool(const std::string&)> is_manager_address;
  // Optional. Called for each connection that is refused because too many handshakes are running.
  std::function<void()> on_crowded;
  // Optional. Returns whether a connecting node's certificate has expired. Such a node may do
  // nothing but renew its certificate.
  std::function<bool(const pki::PeerIdentity&)> has_expired;
  Log log;
  // Limits concurrent TLS handshakes, in total and per IP address. More than `per_source` nodes can
  // still share an address, because a connection counts here only during its handshake, for about
  // one round trip.
  SlotLimits handshakes = {.total = 512, .per_source = 256, .stale_after = std::chrono::seconds(2)};
  // Limits connections without a valid certificate, such as those of joining nodes, in total and
  // per address. After five seconds, such a connection may be closed to make room for a new one. A
  // real joining node's call would have timed out by then anyway.
  SlotLimits anonymous = {.total = 256, .per_source = 128, .stale_after = std::chrono::seconds(5)};
  // Limits authenticated connections, in total and per node. A node has one main connection to the
  // leader, and may have another through which a manager calls its Engine API. A manager needs a
  // few connections to each other manager.
  SlotLimits members = {.total = 32'768, .per_source = 256, .guaranteed = 8, .stale_after = {}};
  // The most connections that one worker may have open. The limit is low, since each connection can
  // buffer 20 MiB of frames. A worker needs only two or three connections.
  size_t connections_per_worker = 8;
  // As long as the most patient client waits. It doesn't help a flood to keep others out: once the
  // `handshakes` are at their limit, a newcomer replaces one that is older than `stale_after`.
  std::chrono::milliseconds handshake_timeout = base::AdaptiveTimeouts<Method>::kDoubledMax;
  std::chrono::milliseconds collect_max{50};         // see HandshakeQueue
  std::chrono::milliseconds anonymous_life{60'000};  // a join takes seconds
};

class RpcServer {
 public:
  RpcServer(asio::any_io_executor loop, ServerOptions options);
  ~RpcServer();  // stops
  RpcServer(const RpcServer&) = delete;
  RpcServer& operator=(const RpcServer&) = delete;

  // Register the one handler of `method`, either unary or streaming. Call these before listen().
  void handle(Method method, UnaryHandler handler);
  void handle_promptly(Method method, PromptHandler handler);
  void handle_stream(Method method, StreamHandler handler);

  // Starts listening on `address`, for example "0.0.0.0:2377". Port 0 picks a free port. Error
  // messages name the address and the reason.
  Status listen(const std::string& address);
  uint16_t port() const;  // Requires: listen() succeeded

  // Sets the TLS credentials for new connections. If they drop a root CA that was trusted so far,
  // all open connections are closed (`unavailable`), so that every peer authenticates again.
  Status set_credentials(pki::NodeCredentials credentials);
  // Closes all of the node's connections and sends it the reason (`unauthenticated`).
  void disconnect(model::NodeId node, const std::string& why);
  // Stops listening and closes all connections. Their handlers are cancelled and finish on the
  // loop.
  void stop();

 private:
  class State;
  std::shared_ptr<State> state_;
};

}  // namespace skep::transport
