// Test connections between network namespaces. Every wait also watches the client's socket, so a
// refusal or a reset ends it at once.
// SPDX-License-Identifier: Apache-2.0
#include "lib/conformance/network/traffic.hpp"

#include <arpa/inet.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <span>

#include "lib/conformance/namespaces.hpp"

namespace skep::conformance {
namespace {

struct SocketAddress {
  sockaddr_in inet{};
  socklen_t size = sizeof inet;

  SocketAddress() = default;
  SocketAddress(const std::string& address, uint16_t port) {
    inet.sin_family = AF_INET;
    inet.sin_port = htons(port);
    inet_pton(AF_INET, address.c_str(), &inet.sin_addr);
  }
  sockaddr* raw() { return reinterpret_cast<sockaddr*>(&inet); }
  std::string text() const {
    char buffer[INET_ADDRSTRLEN] = "";
    return inet_ntop(AF_INET, &inet.sin_addr, buffer, sizeof buffer);
  }
};

tl::unexpected<Error> socket_error(std::string_view what, int number) {
  const bool refused = number == ECONNREFUSED || number == ECONNRESET;
  return fail(refused ? ErrorKind::unavailable : ErrorKind::internal,
              fmt::format("{}: {}", what, std::strerror(number)));
}

Status socket_call(ssize_t result, std::string_view what) {
  if (result < 0 && errno != EINPROGRESS) return socket_error(what, errno);
  return {};
}

// Waits until one of `sockets` is readable and returns its index. Fails if `client` gets an error.
Result<size_t> first_readable(std::span<const Socket> sockets, const Socket& client,
                              std::string_view awaited, std::chrono::milliseconds timeout) {
  std::vector<pollfd> watched;
  for (const Socket& one : sockets) watched.push_back({one.get(), POLLIN, 0});
  watched.push_back({client.get(), 0, 0});
  const auto timeout_ms = static_cast<int>(timeout.count());
  if (TEMP_FAILURE_RETRY(poll(watched.data(), watched.size(), timeout_ms)) <= 0) {
    return fail(ErrorKind::deadline,
                fmt::format("{} did not arrive within {} ms", awaited, timeout_ms));
  }
  if (watched.back().revents != 0) {
    int number = 0;
    socklen_t size = sizeof number;
    getsockopt(client.get(), SOL_SOCKET, SO_ERROR, &number, &size);
    return socket_error(awaited, number);
  }
  const auto ready = std::ranges::find_if(watched, [](pollfd one) { return one.revents != 0; });
  return static_cast<size_t>(ready - watched.begin());
}

Status send_request(const Socket& client) {
  return socket_call(send(client.get(), "x", 1, MSG_NOSIGNAL), "sending the request");
}

}  // namespace

Socket::~Socket() {
  if (descriptor_ >= 0) close(descriptor_);
}

Result<Socket> Socket::bound(const Station& station, Transport transport, uint16_t port) {
  const int type = transport == Transport::tcp ? SOCK_STREAM : SOCK_DGRAM;
  Socket made;
  SKEP_TRY(inside_netns(station.netns, [&] {
    made = Socket(socket(AF_INET, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    return socket_call(made.get(), "creating a socket");
  }));
  const int reuse = port != 0 ? 1 : 0;
  setsockopt(made.get(), SOL_SOCKET, SO_REUSEADDR, &reuse, sizeof reuse);
  SocketAddress own(station.address, port);
  SKEP_TRY(socket_call(bind(made.get(), own.raw(), own.size), "binding a socket"));
  return made;
}

Status Socket::connect_to(const std::string& address, uint16_t port) const {
  SocketAddress target(address, port);
  return socket_call(connect(descriptor_, target.raw(), target.size), "connecting");
}

uint16_t Socket::port() const {
  SocketAddress own;
  getsockname(descriptor_, own.raw(), &own.size);
  return ntohs(own.inet.sin_port);
}

Status Conversation::exchange(std::chrono::milliseconds timeout) const {
  char byte = 0;
  SocketAddress sender;
  SKEP_TRY(send_request(client_end));
  SKEP_TRY(first_readable({&server_end, 1}, client_end, "the request", timeout));
  SKEP_TRY(socket_call(recvfrom(server_end.get(), &byte, 1, 0, sender.raw(), &sender.size),
                       "reading the request"));
  SKEP_TRY(socket_call(sendto(server_end.get(), &byte, 1, MSG_NOSIGNAL, sender.raw(), sender.size),
                       "sending the reply"));
  SKEP_TRY(first_readable({&client_end, 1}, client_end, "the reply", timeout));
  const ssize_t size = recv(client_end.get(), &byte, 1, 0);
  if (size == 0) return fail(ErrorKind::unavailable, "the connection was closed");
  return socket_call(size, "reading the reply");
}

Result<Servers> Servers::listen_at(const std::vector<Station>& stations, Transport transport) {
  Servers servers;
  servers.transport_ = transport;
  for (const Station& station : stations) {
    SKEP_TRY_ASSIGN(Socket one, Socket::bound(station, transport, kPort));
    if (transport == Transport::tcp) SKEP_TRY(socket_call(listen(one.get(), 1), "listening"));
    servers.sockets_.push_back(std::move(one));
  }
  return servers;
}

Result<Conversation> Servers::call(const Station& client, const std::string& address,
                                   uint16_t to_port, std::chrono::milliseconds timeout) {
  const bool udp = transport_ == Transport::udp;
  Conversation made;
  SKEP_TRY_ASSIGN(made.client_end,
                  Socket::bound(client, transport_, udp ? next_udp_port_++ : uint16_t{0}));
  SKEP_TRY(made.client_end.connect_to(address, to_port));
  if (udp) SKEP_TRY(send_request(made.client_end));
  SKEP_TRY_ASSIGN(made.server,
                  first_readable(sockets_, made.client_end, "the connection", timeout));
  const int server = sockets_[made.server].get();
  SocketAddress source;
  if (udp) {
    SKEP_TRY(socket_call(recvfrom(server, nullptr, 0, 0, source.raw(), &source.size), "reading"));
  }
  made.server_end = Socket(udp ? fcntl(server, F_DUPFD_CLOEXEC, 0)
                               : accept4(server, source.raw(), &source.size, SOCK_CLOEXEC));
  SKEP_TRY(socket_call(made.server_end.get(), "accepting the connection"));
  made.source = source.text();
  SKEP_TRY(made.exchange(timeout));
  return made;
}

}  // namespace skep::conformance
