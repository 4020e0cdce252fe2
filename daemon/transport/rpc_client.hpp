// The RPC client: one connection to one manager, carrying any number of calls and streams.
//
// The server must present an authority certificate (pki.hpp), which proves that it is a manager of
// the expected cluster, signed by the trusted root CA. A joining node has no root yet. Its server
// is then unauthenticated, and only the GetRoot method may be called.
//
// The client never reconnects. When the connection is lost, every call fails with the reason and
// the caller must redial. Everything runs on the loop. Destroying the client closes the connection
// and fails calls in flight with `cancelled`.
//
// The timeouts that a caller names, for the handshake and for calls, are the usual ones. They grow
// if the manager is slow. For that, a caller that redials must pass the same SharedTimeouts.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "daemon/base/adaptive_timeouts.hpp"
#include "daemon/transport/call.hpp"

namespace boost::asio::ssl {
class context;
}

namespace skep::transport {

// Keeps the parsed certificates from one dial to the next. Parsing costs as much as a handshake.
struct TlsCache {
  std::shared_ptr<asio::ssl::context> context;
};

// The timeouts for one manager: those of each method, and of the TLS handshake.
using Timeouts = base::AdaptiveTimeouts<Method>;
inline constexpr Method kHandshake{};  // no method has this number

// The Timeouts of each manager, by its address. Copies of this object share them.
class SharedTimeouts {
 public:
  // The result is valid as long as any copy exists.
  Timeouts& of(const std::string& address) const { return (*all_)[address]; }

 private:
  using ByAddress = std::map<std::string, Timeouts>;
  std::shared_ptr<ByAddress> all_ = std::make_shared<ByAddress>();
};

// How long a caller waits for its first handshake if that doesn't keep it from other managers.
// Giving up would only waste what both sides have computed so far.
inline constexpr std::chrono::seconds kPatientHandshake{15};

struct ClientOptions {
  std::string root_pem;                              // empty: only GetRoot may be called
  std::optional<pki::NodeCredentials> credentials;   // absent: anonymous
  model::ClusterId cluster;                          // none: the root's cluster
  std::chrono::milliseconds connect_timeout{5'000};  // covers DNS, TCP and TLS
  // Lengthens the timeouts of the handshake and of calls, and delays a dial that follows a slow
  // handshake. DNS and TCP never get more than `connect_timeout`: a slow machine's kernel still
  // accepts at once, and a manager that was cut off must be found again quickly.
  SharedTimeouts timeouts{};
  // The least time for a handshake, once TCP has connected. See kPatientHandshake.
  std::chrono::milliseconds handshake_timeout_min{};
  model::Ipv4 source{};             // the address to dial from; none: the route's
  std::shared_ptr<TlsCache> tls{};  // optional; only for dials with the same root and credentials
  // Optional. Called if the server takes the connection but breaks off the handshake, as a busy one
  // does.
  std::function<void()> on_turned_away{};
  // A server must normally prove that it is a manager by having the root CA's key, but a newly
  // promoted manager doesn't have that key yet. This optional field names a node that the caller
  // knows to be a manager. From that node, an ordinary node certificate is accepted too.
  model::NodeId known_manager{};
};

// The options for dialling a manager of the node's own cluster.
inline ClientOptions dial_as(const pki::NodeCredentials& node, std::chrono::milliseconds timeout,
                             SharedTimeouts timeouts = {}) {
  return {node.root_pem, node, node.identity.cluster, timeout, std::move(timeouts)};
}

class RpcClient {
 public:
  // Connects to the manager at `address`. Errors, whose messages include the address: unavailable
  // (unreachable, refused, no TLS), precondition (not a manager of this cluster), invalid
  // (malformed address).
  static asio::awaitable<Result<std::unique_ptr<RpcClient>>> connect(asio::any_io_executor loop,
                                                                     std::string address,
                                                                     ClientOptions options);
  ~RpcClient();
  RpcClient(const RpcClient&) = delete;
  RpcClient& operator=(const RpcClient&) = delete;

  // Returns the serialised reply. Errors: the server's own; deadline on timeout, in which case the
  // outcome is unknown; unavailable with the reason if the connection was lost; unauthenticated if
  // this node's certificate is rejected.
  asio::awaitable<Result<std::string>> call(Method method, std::string payload,
                                            std::chrono::milliseconds deadline);
  // Sends a one-way call; neither delivery nor the response is reported. Does nothing on a closed
  // connection. Sending faster than the peer reads eventually closes the connection.
  void notify(Method method, std::string payload);
  // Like notify(), but first waits for room in the send queue. If the connection has closed, fails
  // with the reason.
  asio::awaitable<Status> notify_when_ready(Method method, std::string payload);
  // open_stream() calls a streaming method and passes each item that the server sends to `on_item`.
  // It returns when the stream ends, with success or the server's error. If `on_item` fails, the
  // stream ends with that error.
  using OnItem = std::function<Status(std::string item)>;
  asio::awaitable<Status> open_stream(Method method, std::string payload, OnItem on_item);

  bool open() const;
  // Waits until the connection closes and returns the reason.
  asio::awaitable<Error> closed();
  void close(const std::string& why);
  // The manager's identity; nullopt if there was no root certificate to verify it with.
  const std::optional<pki::PeerIdentity>& server() const;

 private:
  class State;
  explicit RpcClient(std::shared_ptr<State> state);
  std::shared_ptr<State> state_;
};

}  // namespace skep::transport
