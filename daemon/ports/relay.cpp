// Relays IPv6 clients to the IPv4 side of a published port. Each coroutine yields to the event loop
// before every read or accept, so a busy client can't starve the others.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/ports/relay.hpp"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <cerrno>
#include <cstring>

#include "core/rules/allowed_clients.hpp"
#include "daemon/base/clock.hpp"

namespace skep::ports {
namespace {

namespace asio = boost::asio;
namespace ip = boost::asio::ip;

// Limits relayed connections, since each takes one of the node's 28,000 ephemeral ports. To keep
// one client network (an IPv6 /64) from taking them all, each network may have at most
// (kConnectionsMax - the connections of all other networks) / 2.
constexpr size_t kConnectionsMax = 16'384;
constexpr size_t kFlowsMax = 4'096;  // a new one replaces the one that was silent longest
constexpr std::chrono::seconds kFlowSilenceMax{120};
constexpr int kKeepaliveAfterS = 300;  // frees the place of a client that has vanished
constexpr std::chrono::milliseconds kAcceptPause{100};  // after an error, such as too many files

void set_flag(int socket, int level, int name, int value = 1) {
  ::setsockopt(socket, level, name, &value, sizeof value);  // none of them is essential
}

int option_of(int socket, int name) {
  int value = 0;
  socklen_t size = sizeof value;
  return ::getsockopt(socket, SOL_SOCKET, name, &value, &size) == 0 ? value : -1;
}

void close_socket(Watched& socket) {
  boost::system::error_code ignored;
  socket.close(ignored);
}

void reset_on_close(int socket) {
  const linger none{1, 0};
  ::setsockopt(socket, SOL_SOCKET, SO_LINGER, &none, sizeof none);
}

// Starts a non-blocking connect to `target` and returns the socket, or an empty Descriptor if that
// fails at once. A TCP connection is complete when the socket becomes writable.
Descriptor connect_to(const ip::udp::endpoint& target, int type) {
  const ip::udp::endpoint source(ip::address_v4(model::kRelaySource.bits), 0);
  Descriptor socket(::socket(AF_INET, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  set_flag(socket.get(), IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT);
  if (::bind(socket.get(), source.data(), sizeof(sockaddr_in)) != 0 ||
      (::connect(socket.get(), target.data(), sizeof(sockaddr_in)) != 0 && errno != EINPROGRESS)) {
    socket.reset();
  }
  return socket;
}

// The header of the PROXY protocol, version 2, for a TCP client of `port`. The address that the
// client has called is left as zero.
std::string proxy_header(const ip::udp::endpoint& client, uint16_t port, const std::string& key) {
  const auto two_bytes = [](size_t number) {
    return std::string{static_cast<char>(number >> 8), static_cast<char>(number)};
  };
  constexpr std::string_view kStart{"\r\n\r\n\0\r\nQUIT\n\x21\x21", 14};  // TCP over IPv6
  constexpr char kUniqueIdType = 5;
  const ip::address_v6::bytes_type source = client.address().to_v6().to_bytes();
  const std::string body = std::string(source.begin(), source.end()) + std::string(16, '\0') +
                           two_bytes(client.port()) + two_bytes(port) + kUniqueIdType +
                           two_bytes(key.size()) + key;
  return std::string(kStart) + two_bytes(body.size()) + body;
}

// A msghdr for a UDP datagram, with the client's address and the local address that the client sent
// to. A reply must name that local address as its source, or the kernel may pick another one
// (libnetwork issue 1729). Don't copy it: it holds pointers to its own members.
struct Datagram {
  Datagram(char* bytes, size_t size) : data{bytes, size} {
    header.msg_name = client.data();
    header.msg_namelen = sizeof(sockaddr_in6);
    header.msg_iov = &data;
    header.msg_iovlen = 1;
    header.msg_control = control;
    header.msg_controllen = sizeof control;
  }
  Datagram(const Datagram&) = delete;

  ip::address_v6 local() const {
    ip::address_v6::bytes_type bytes;
    std::memcpy(bytes.data(), control + CMSG_LEN(0), bytes.size());
    return ip::address_v6(bytes);
  }
  void set_local(const ip::address_v6& address) {
    cmsghdr info{};
    info.cmsg_len = CMSG_LEN(sizeof(in6_pktinfo));
    info.cmsg_level = IPPROTO_IPV6;
    info.cmsg_type = IPV6_PKTINFO;
    std::memcpy(control, &info, sizeof info);
    std::memcpy(control + CMSG_LEN(0), address.to_bytes().data(), sizeof(in6_addr));
  }

  ip::udp::endpoint client;
  iovec data;
  alignas(cmsghdr) char control[CMSG_SPACE(sizeof(in6_pktinfo))] = {};
  msghdr header{};
};

}  // namespace

Watched watch(const asio::any_io_executor& loop, Descriptor socket) {
  Watched watched(loop);
  boost::system::error_code error;
  if (socket) watched.assign(socket.get(), error);
  if (watched.is_open()) socket.release();
  return watched;
}

asio::awaitable<bool> ready(Watched& socket, Watched::wait_type event) {
  boost::system::error_code error;
  co_await socket.async_wait(event, asio::redirect_error(asio::use_awaitable, error));
  co_return !error && socket.is_open();
}

asio::awaitable<void> rest_for(std::chrono::milliseconds time) {
  const asio::any_io_executor loop = co_await asio::this_coro::executor;
  asio::steady_timer timer(loop, time);
  co_await timer.async_wait(asio::use_awaitable);
}

void start(const asio::any_io_executor& loop, asio::awaitable<void> work) {
  asio::co_spawn(loop, std::move(work), [](std::exception_ptr error) {
    if (error) std::rethrow_exception(error);
  });
}

struct Relay::Port {
  explicit Port(Watched own) : socket(std::move(own)) {}

  Endpoint target() const {
    return Endpoint(rule.target, rule.proxy_port ? rule.proxy_port : number);
  }
  bool admits(const Endpoint& client) const {
    const ip::address_v6 address(client.address().to_v6().to_bytes());  // without its scope
    return std::ranges::any_of(rule.clients, [&](const ip::network_v6& range) {
      return ip::network_v6(address, range.prefix_length()).network() == range.network();
    });
  }

  Watched socket;
  uint16_t number = 0;
  Rule rule;
};

// A relayed connection. It counts against the limits for as long as this object exists.
struct Relay::Connection {
  Connection(Relay& owner, std::shared_ptr<Port> asked, const Endpoint& from, Descriptor socket)
      : relay(owner),
        port(std::move(asked)),
        peer(from),
        client(watch(owner.loop_, std::move(socket))),
        server(owner.loop_) {
    std::memcpy(&network, peer.address().to_v6().to_bytes().data(), sizeof network);
    ++relay.connection_count_;
    ++relay.connections_by_network_[network];
  }
  Connection(const Connection&) = delete;
  ~Connection() {
    --relay.connection_count_;
    if (--relay.connections_by_network_[network] == 0) relay.connections_by_network_.erase(network);
  }

  bool has_room() const {
    return relay.connection_count_ + relay.connections_by_network_.at(network) <= kConnectionsMax;
  }
  void reset() {
    for (Watched* side : {&client, &server}) {
      reset_on_close(side->native_handle());
      close_socket(*side);
    }
  }

  Relay& relay;
  std::shared_ptr<Port> port;
  Endpoint peer;
  Watched client;
  Watched server;
  uint64_t network = 0;
};

struct Relay::Flow {
  Flow(std::shared_ptr<Port> asked, Watched own) : port(std::move(asked)), server(std::move(own)) {}

  std::shared_ptr<Port> port;
  Watched server;
  base::MonoTime used;
};

void Relay::hold(uint64_t id, Descriptor socket, Rule rule) {
  std::shared_ptr<Port>& port = ports_[id];
  if (!port) {
    Endpoint own;
    auto size = static_cast<socklen_t>(own.capacity());
    const bool ipv6 = ::getsockname(socket.get(), own.data(), &size) == 0 && own.address().is_v6();
    const bool tcp = option_of(socket.get(), SO_TYPE) == SOCK_STREAM;
    port = std::make_shared<Port>(watch(loop_, std::move(socket)));
    port->number = own.port();
    if (ipv6) start(loop_, tcp ? accept_clients(port) : receive_requests(port));
  }
  port->rule = std::move(rule);
}

void Relay::drop(uint64_t id) {
  if (const auto dropped = ports_.extract(id)) close_socket(dropped.mapped()->socket);
}

std::map<uint64_t, int> Relay::sockets() const {
  std::map<uint64_t, int> all;
  for (const auto& [id, port] : ports_) all[id] = port->socket.native_handle();
  return all;
}

void Relay::expire() {
  const base::MonoTime limit = base::mono_time() - kFlowSilenceMax;
  for (auto at = flows_.begin(); at != flows_.end();) {
    const auto& [key, flow] = *at++;
    if (flow->used < limit) end_flow(key);
  }
}

asio::awaitable<void> Relay::accept_clients(std::shared_ptr<Port> port) {
  while (co_await ready(port->socket, Watched::wait_read)) {
    Endpoint peer;
    auto size = static_cast<socklen_t>(peer.capacity());
    Descriptor client(
        ::accept4(port->socket.native_handle(), peer.data(), &size, SOCK_CLOEXEC | SOCK_NONBLOCK));
    if (client) {
      start(loop_, serve(std::make_shared<Connection>(*this, port, peer, std::move(client))));
    } else if (errno != EAGAIN && errno != ECONNABORTED) {
      co_await rest_for(kAcceptPause);
    }
  }
}

asio::awaitable<void> Relay::serve(std::shared_ptr<Connection> connection) {
  Watched& client = connection->client;
  Watched& server = connection->server;
  const Port& port = *connection->port;
  if (port.socket.is_open() && port.admits(connection->peer) && connection->has_room())
    server = watch(loop_, connect_to(port.target(), SOCK_STREAM));
  const std::string header =
      port.rule.proxy_port ? proxy_header(connection->peer, port.number, port.rule.proxy_key) : "";
  const bool answered = co_await ready(server, Watched::wait_write);
  if (!answered || option_of(server.native_handle(), SO_ERROR) != 0 ||
      ::send(server.native_handle(), header.data(), header.size(), MSG_NOSIGNAL) !=
          std::ssize(header)) {
    connection->reset();
    co_return;
  }
  set_flag(server.native_handle(), IPPROTO_TCP, TCP_NODELAY);
  set_flag(client.native_handle(), IPPROTO_TCP, TCP_NODELAY);
  set_flag(client.native_handle(), IPPROTO_TCP, TCP_KEEPIDLE, kKeepaliveAfterS);
  set_flag(client.native_handle(), SOL_SOCKET, SO_KEEPALIVE);
  start(loop_, pump(connection, client, server));
  co_await pump(connection, server, client);
}

asio::awaitable<void> Relay::pump(std::shared_ptr<Connection> connection, Watched& from,
                                  Watched& to) {
  while (co_await ready(from, Watched::wait_read)) {
    if (!connection->port->admits(connection->peer)) break;
    const ssize_t size = ::recv(from.native_handle(), buffer_.data(), buffer_.size(), MSG_PEEK);
    if (size < 0 && errno == EAGAIN) continue;
    if (size < 0) break;
    if (size == 0) {
      ::shutdown(to.native_handle(), SHUT_WR);
      // After EOF, keep watching `from` for errors such as a reset (Kubernetes issue 8891). The
      // wait also ends when the connection's other direction closes.
      const bool open = co_await ready(from, Watched::wait_error);
      if (open && option_of(from.native_handle(), SO_ERROR) == 0) co_return;
      break;
    }
    const ssize_t sent =
        ::send(to.native_handle(), buffer_.data(), static_cast<size_t>(size), MSG_NOSIGNAL);
    if (sent < 0 && errno != EAGAIN) break;
    if (sent > 0 &&
        ::recv(from.native_handle(), buffer_.data(), static_cast<size_t>(sent), MSG_TRUNC) != sent)
      break;
    if (sent < size) co_await ready(to, Watched::wait_write);
  }
  connection->reset();
}

asio::awaitable<void> Relay::receive_requests(std::shared_ptr<Port> port) {
  while (co_await ready(port->socket, Watched::wait_read)) pass_request(port);
}

void Relay::pass_request(const std::shared_ptr<Port>& port) {
  Datagram request(buffer_.data(), buffer_.size());
  const ssize_t size = ::recvmsg(port->socket.native_handle(), &request.header, 0);
  if (size < 0 || request.local().is_multicast() || !port->admits(request.client)) return;
  const FlowKey key(port.get(), request.client, request.local());
  if (!flows_.contains(key)) {
    const auto used = [](const auto& one) { return one.second->used; };
    if (flows_.size() >= kFlowsMax) end_flow(std::ranges::min_element(flows_, {}, used)->first);
    flows_[key] =
        std::make_shared<Flow>(port, watch(loop_, connect_to(port->target(), SOCK_DGRAM)));
    start(loop_, pass_replies(key, flows_.at(key)));
  }
  Flow& flow = *flows_.at(key);
  flow.used = base::mono_time();
  if (::send(flow.server.native_handle(), buffer_.data(), static_cast<size_t>(size), 0) < 0 &&
      errno != EAGAIN) {
    end_flow(key);
  }
}

asio::awaitable<void> Relay::pass_replies(FlowKey key, std::shared_ptr<Flow> flow) {
  while (co_await ready(flow->server, Watched::wait_read)) {
    const ssize_t size = ::recv(flow->server.native_handle(), buffer_.data(), buffer_.size(), 0);
    if (size < 0 && errno == EAGAIN) continue;
    if (size < 0 || !flow->port->socket.is_open() || !flow->port->admits(std::get<1>(key))) {
      end_flow(key);
      break;
    }
    flow->used = base::mono_time();
    Datagram reply(buffer_.data(), static_cast<size_t>(size));
    reply.client = std::get<1>(key);
    reply.set_local(std::get<2>(key));
    ::sendmsg(flow->port->socket.native_handle(), &reply.header, 0);  // a datagram may be lost
  }
}

void Relay::end_flow(FlowKey key) {
  if (const auto ended = flows_.extract(key)) close_socket(ended.mapped()->server);
}

}  // namespace skep::ports
