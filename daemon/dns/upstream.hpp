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

namespace skep::dns {

// A DNS message, or none if there was an error or time ran out.
using Message = std::optional<std::string>;

struct Upstreams {
  std::vector<std::string> servers;  // IPs, tried in this order
  std::string netns;                 // path of the namespace to ask from; empty: the node's
};

// The name servers in /etc/resolv.conf. Blocks.
std::vector<std::string> read_machine_servers();

// The first useful reply, else the last refusal, else none.
boost::asio::awaitable<Message> forward_query(std::string query, Transport transport,
                                              Upstreams upstreams);

// DNS over TCP: each message has a two-byte length prefix. Writing returns whether it succeeded.
boost::asio::awaitable<Message> read_message(boost::asio::ip::tcp::socket& socket,
                                             size_t bytes_max);
boost::asio::awaitable<bool> write_message(boost::asio::ip::tcp::socket& socket,
                                           std::string message);

// Completes after `time`, or when cancelled. `work || elapsed(time)` gives work a deadline.
boost::asio::awaitable<void> elapsed(std::chrono::milliseconds time);

}  // namespace skep::dns
