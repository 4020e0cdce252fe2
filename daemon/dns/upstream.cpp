// Forwards a query to the upstream servers: one attempt per server, each with a deadline.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/dns/upstream.hpp"

#include <array>
#include <boost/asio/as_tuple.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/ip/udp.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>
#include <sstream>

#include "daemon/dns/task_namespace.hpp"

namespace skep::dns {
namespace {

namespace asio = boost::asio;
using asio::ip::tcp;
using asio::ip::udp;
using asio::experimental::awaitable_operators::operator||;

constexpr uint16_t kDnsPort = 53;
constexpr size_t kServersMax = 3;  // as in libc
// The time for one query, divided among the servers. It is below libc's 5 s, so that a client gets
// SERVFAIL, not silence.
constexpr std::chrono::milliseconds kForwardLimit{4000};
// The most datagrams that are read for one query. Otherwise an upstream server chosen by a task
// could keep the loop busy with datagrams that aren't the reply.
constexpr int kMessagesMax = 3;

template <class Socket>
asio::awaitable<bool> connect_from(const Upstreams& from, Socket& socket,
                                   asio::ip::address server) {
  const typename Socket::endpoint_type peer(server, kDnsPort);
  boost::system::error_code error;
  if (from.netns.empty()) {
    socket.open(peer.protocol(), error);
    if (error) co_return false;
  } else if (!open_in(*from.root, from.netns, socket, peer.protocol())) {
    co_return false;
  }
  co_await socket.async_connect(peer, asio::redirect_error(asio::use_awaitable, error));
  co_return !error;
}

asio::awaitable<Message> ask_over_udp(const std::string& query, asio::ip::address server,
                                      const Upstreams& from) {
  udp::socket socket(co_await asio::this_coro::executor);
  if (!co_await connect_from(from, socket, server)) co_return std::nullopt;
  boost::system::error_code error;
  auto token = asio::redirect_error(asio::use_awaitable, error);
  co_await socket.async_send(asio::buffer(query), token);
  for (int count = 0; count < kMessagesMax && !error; ++count) {
    // Peek at the reply's size first, so that a waiting query needn't hold a 64 KiB buffer.
    std::string reply(1, '\0');
    const size_t size =
        co_await socket.async_receive(asio::buffer(reply), MSG_PEEK | MSG_TRUNC, token);
    if (error) break;
    reply.resize(size);
    co_await socket.async_receive(asio::buffer(reply), token);
    if (!error && is_reply_to(query, reply)) co_return reply;
  }
  co_return std::nullopt;
}

asio::awaitable<Message> ask_over_tcp(const std::string& query, asio::ip::address server,
                                      const Upstreams& from) {
  tcp::socket socket(co_await asio::this_coro::executor);
  if (!co_await connect_from(from, socket, server)) co_return std::nullopt;
  // Make close() send a reset. That avoids TIME_WAIT, through which one task's queries could use up
  // the node's ports. Use setsockopt() directly: if the option is set through Asio, the socket's
  // destructor turns it off again.
  const linger reset{.l_onoff = 1};
  if (setsockopt(socket.native_handle(), SOL_SOCKET, SO_LINGER, &reset, sizeof reset) != 0) {
    co_return std::nullopt;
  }
  if (!co_await write_message(socket, query)) co_return std::nullopt;
  Message reply = co_await read_message(socket, UINT16_MAX);
  if (reply && !is_reply_to(query, *reply)) reply.reset();
  co_return reply;
}

std::vector<asio::ip::address> usable_servers(const Upstreams& upstreams) {
  std::vector<asio::ip::address> servers;
  for (const std::string& text : upstreams.servers) {
    boost::system::error_code error;
    const asio::ip::address address = asio::ip::make_address(text, error);
    const bool ourselves = !upstreams.netns.empty() && text == kResolverAddress;
    if (!error && !ourselves && servers.size() < kServersMax) servers.push_back(address);
  }
  return servers;
}

}  // namespace

std::vector<std::string> servers_in(const std::string& resolv_conf) {
  std::vector<std::string> servers;
  std::istringstream file(resolv_conf);
  for (std::string line; std::getline(file, line);) {
    std::istringstream words(line);
    std::string keyword, address;
    if (words >> keyword >> address && keyword == "nameserver") servers.push_back(address);
  }
  return servers;
}

asio::awaitable<Message> forward_query(std::string query, Transport transport,
                                       Upstreams upstreams) {
  const auto ask = transport == Transport::udp ? ask_over_udp : ask_over_tcp;
  const std::vector<asio::ip::address> servers = usable_servers(upstreams);
  Message last;
  for (const asio::ip::address& server : servers) {
    auto outcome =
        co_await (ask(query, server, upstreams) || elapsed(kForwardLimit / servers.size()));
    Message* reply = std::get_if<Message>(&outcome);
    if (reply == nullptr || !*reply) continue;
    last = std::move(*reply);
    if (!is_server_failure(*last)) break;
  }
  co_return last;
}

asio::awaitable<Message> read_message(tcp::socket& socket, size_t bytes_max) {
  boost::system::error_code error;
  auto token = asio::redirect_error(asio::use_awaitable, error);
  std::array<uint8_t, 2> length{};
  co_await asio::async_read(socket, asio::buffer(length), token);
  const size_t size = length[0] << 8 | length[1];
  if (error || size > bytes_max) co_return std::nullopt;
  std::string message(size, '\0');
  co_await asio::async_read(socket, asio::buffer(message), token);
  if (error) co_return std::nullopt;
  co_return message;
}

asio::awaitable<bool> write_message(tcp::socket& socket, std::string message) {
  const size_t size = message.size();
  message.insert(message.begin(), {static_cast<char>(size >> 8), static_cast<char>(size)});
  boost::system::error_code error;
  co_await asio::async_write(socket, asio::buffer(message),
                             asio::redirect_error(asio::use_awaitable, error));
  co_return !error;
}

asio::awaitable<void> elapsed(std::chrono::nanoseconds time) {
  asio::steady_timer timer(co_await asio::this_coro::executor, time);
  co_await timer.async_wait(asio::as_tuple(asio::use_awaitable));
}

}  // namespace skep::dns
