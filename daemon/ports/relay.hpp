// Holds the sockets of published ports, and proxies IPv6 clients to the same port on IPv4.
//
// Data stays in the kernel's buffers until the other side can take it, so a connection has no
// buffer here, and a slow reader slows its writer. Half-closes and resets are passed on. If a
// client isn't allowed, exceeds the limits or finds no backend, its connection is reset or its
// datagrams are dropped. All calls run on one event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/ip/network_v6.hpp>
#include <boost/asio/ip/udp.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <chrono>
#include <map>
#include <memory>
#include <tuple>
#include <vector>

#include "sdk/os/descriptor.hpp"

namespace skep::ports {

using Watched = boost::asio::posix::stream_descriptor;

// Registers `socket` with the event loop. If that fails, or `socket` is empty, the result's
// is_open() is false.
Watched watch(const boost::asio::any_io_executor& loop, Descriptor socket);
// Waits for an event. False if the socket is closed. The socket must outlive the wait.
boost::asio::awaitable<bool> ready(Watched& socket, Watched::wait_type event);
boost::asio::awaitable<void> rest_for(std::chrono::milliseconds time);
// Starts a detached coroutine. An exception from it ends the process.
void start(const boost::asio::any_io_executor& loop, boost::asio::awaitable<void> work);

class Relay {
 public:
  struct Rule {
    boost::asio::ip::address_v4 target;
    std::vector<boost::asio::ip::network_v6> clients;
    // If not 0, TCP clients go to this port, and are announced by the PROXY protocol, version 2.
    uint16_t proxy_port = 0;
    std::string proxy_key;  // sent as the connection's "unique ID"; up to 128 bytes
  };

  // The object must outlive the loop's run.
  explicit Relay(boost::asio::any_io_executor loop) : loop_(std::move(loop)) {}

  // Takes ownership of `socket` and keeps it open under `id`. `rule` says which IPv6 clients are
  // allowed, and to which IPv4 address they are relayed. If there is already a socket with this
  // `id`, only its rule is replaced, which also affects clients that are already connected.
  void hold(uint64_t id, Descriptor socket, Rule rule);
  // Closes the socket. Connections that it has accepted go on.
  void drop(uint64_t id);
  // The descriptors of the sockets, by id. This object still owns them.
  std::map<uint64_t, int> sockets() const;
  // Whether there is neither a socket nor a connection.
  bool idle() const { return ports_.empty() && connection_count_ == 0; }
  // Forgets the UDP clients that have been silent for a while. Call it every second.
  void expire();

 private:
  using Endpoint = boost::asio::ip::udp::endpoint;  // of either protocol
  struct Port;
  struct Connection;
  struct Flow;
  // Identifies a UDP flow: the port, the client, and the node's address that the client sent to.
  using FlowKey = std::tuple<const Port*, Endpoint, boost::asio::ip::address_v6>;

  boost::asio::awaitable<void> accept_clients(std::shared_ptr<Port> port);
  boost::asio::awaitable<void> serve(std::shared_ptr<Connection> connection);
  boost::asio::awaitable<void> pump(std::shared_ptr<Connection> connection, Watched& from,
                                    Watched& to);
  boost::asio::awaitable<void> receive_requests(std::shared_ptr<Port> port);
  void pass_request(const std::shared_ptr<Port>& port);
  boost::asio::awaitable<void> pass_replies(FlowKey key, std::shared_ptr<Flow> flow);
  void end_flow(FlowKey key);

  boost::asio::any_io_executor loop_;
  std::map<uint64_t, std::shared_ptr<Port>> ports_;
  size_t connection_count_ = 0;
  std::map<uint64_t, size_t> connections_by_network_;  // by the client's /64
  std::map<FlowKey, std::shared_ptr<Flow>> flows_;
  std::vector<char> buffer_ = std::vector<char>(65'536);  // never in use across a wait
};

}  // namespace skep::ports
