// Forwards queries for names outside the cluster to upstream servers.
//
// The query goes out unchanged, over the transport it came by, so EDNS and truncation are between
// the client and the upstream. Each attempt has a connected socket of its own: the kernel picks a
// random port, filters other senders and reports an unreachable server at once. Nothing is cached,
// so one task can't poison the answers of another.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include "daemon/dns/answer.hpp"
#include "daemon/dns/control.hpp"
#include "daemon/dns/root_process.hpp"
#include "lib/os_error.hpp"

namespace skep::dns {

// A DNS message, or none if there was an error or time ran out.
using Message = std::optional<std::string>;

struct Upstreams {
  std::vector<std::string> servers;   // IPs, tried in this order
  std::string netns;                  // path of the namespace to ask from; empty: the node's
  const RootProcess* root = nullptr;  // makes the sockets there
};

// The name servers in the text of a resolv.conf.
std::vector<std::string> servers_in(const std::string& resolv_conf);

// Opens an Asio socket or acceptor in the namespace at `netns`. Errors: the system's reason.
template <class Socket>
Status open_in(const RootProcess& root, const std::string& netns, Socket& socket,
               const typename Socket::protocol_type& protocol) {
  using Verb = RootProcess::Request::Verb;
  const Verb verb = protocol.type() == SOCK_DGRAM ? Verb::udp_socket : Verb::tcp_socket;
  Result<base::LinkMessage> made =
      root.ask({verb, netns, static_cast<uint16_t>(protocol.family())});
  if (!made) return fail(made.error());
  boost::system::error_code error;
  socket.assign(protocol, made->socket.get(), error);
  if (error) return fail_errno("socket", error.value());
  made->socket.release();
  return {};
}

// Asks the servers in turn. Returns the first useful reply, or else the last refusal, or else
// nullopt.
boost::asio::awaitable<Message> forward_query(std::string query, Transport transport,
                                              Upstreams upstreams);

// DNS over TCP: each message has a two-byte length prefix. Writing returns whether it succeeded.
boost::asio::awaitable<Message> read_message(boost::asio::ip::tcp::socket& socket,
                                             size_t bytes_max);
boost::asio::awaitable<bool> write_message(boost::asio::ip::tcp::socket& socket,
                                           std::string message);

// Completes after `time`, or when cancelled. `work || elapsed(time)` gives work a deadline.
boost::asio::awaitable<void> elapsed(std::chrono::nanoseconds time);

}  // namespace skep::dns
