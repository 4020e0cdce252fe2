// Creates the sockets that reserve ports, and finds other processes' listeners in /proc/net. An
// address there is in network byte order, but is printed in hex as native 32-bit words.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/ports/sockets.hpp"

#include <ifaddrs.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include <algorithm>
#include <boost/asio/ip/udp.hpp>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <fstream>

#include "lib/os_error.hpp"

namespace skep::ports {
namespace {

namespace ip = boost::asio::ip;
using SocketAddress = ip::udp::endpoint;  // of either protocol

constexpr int kReservedMark = 0x736b6570;  // SKEP_LB_RESERVED_MARK of skep/lb.h
// 127.255.255.254, which no server is expected to use. Binding a port on this address therefore
// tests whether some socket has that port on the wildcard address.
constexpr uint32_t kUnusedLoopback = 0x7ffffffe;

Address address_in_proc(const char* hex) {
  uint32_t words[4] = {};
  if (std::sscanf(hex, "%8x%8x%8x%8x", words, words + 1, words + 2, words + 3) != 4)
    return ip::address_v4(ntohl(words[0]));
  ip::address_v6::bytes_type bytes;
  std::memcpy(bytes.data(), words, sizeof words);
  const ip::address_v6 six(bytes);
  if (six.is_v4_mapped()) return ip::address_v4(ntohl(words[3]));
  return six;
}

void add_listeners(std::istream& table, model::PortProtocol protocol, std::vector<Binding>& found) {
  const bool tcp = protocol == model::PortProtocol::tcp;
  for (std::string line; std::getline(table, line);) {
    char address[33];
    uint16_t number = 0;
    unsigned state = 0;
    if (std::sscanf(line.c_str(), "%*u: %32[0-9A-F]:%hx %*s %x", address, &number, &state) != 3) {
      continue;  // header line
    }
    // For TCP, /proc lists the listening sockets first, so stop at the first other socket. For UDP
    // we want the unconnected sockets, which /proc shows with the state TCP_CLOSE.
    if (tcp && state != TCP_LISTEN) return;
    if (tcp || state == TCP_CLOSE) found.push_back({{number, protocol}, address_in_proc(address)});
  }
}

Descriptor new_socket(int family, model::PortProtocol protocol) {
  const int type = protocol == model::PortProtocol::tcp ? SOCK_STREAM : SOCK_DGRAM;
  return Descriptor(::socket(family, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
}

bool set_option(const Descriptor& socket, int level, int name, int value) {
  return ::setsockopt(socket.get(), level, name, &value, sizeof value) == 0;
}

int socket_option(const Descriptor& socket, int name) {
  int value = 0;
  socklen_t size = sizeof value;
  return ::getsockopt(socket.get(), SOL_SOCKET, name, &value, &size) == 0 ? value : 0;
}

bool bind_to(const Descriptor& socket, const SocketAddress& at) {
  return ::bind(socket.get(), at.data(), static_cast<socklen_t>(at.size())) == 0;
}

bool reserve_ipv4(const Descriptor& socket, bool tcp, const SocketAddress& at) {
  if (!tcp) return set_option(socket, SOL_SOCKET, SO_MARK, kReservedMark) && bind_to(socket, at);
  // TCP_REPAIR lets bind() succeed despite open or TIME_WAIT connections on the port. As a side
  // effect, the kernel marks the port as shareable with other sockets, which would defeat the
  // reservation. Only listen() clears that mark, so listen and then stop at once with shutdown().
  return set_option(socket, IPPROTO_TCP, TCP_REPAIR, TCP_REPAIR_ON) && bind_to(socket, at) &&
         ::listen(socket.get(), 0) == 0 && ::shutdown(socket.get(), SHUT_RD) == 0 &&
         set_option(socket, IPPROTO_TCP, TCP_REPAIR, TCP_REPAIR_OFF);
}

bool reserve_ipv6(const Descriptor& socket, bool tcp, const SocketAddress& at) {
  if (!set_option(socket, IPPROTO_IPV6, IPV6_V6ONLY, 1) ||
      !set_option(socket, SOL_SOCKET, SO_MARK, kReservedMark)) {
    return false;
  }
  if (!tcp) return set_option(socket, IPPROTO_IPV6, IPV6_RECVPKTINFO, 1) && bind_to(socket, at);
  return set_option(socket, SOL_SOCKET, SO_REUSEADDR, 1) && bind_to(socket, at) &&
         ::listen(socket.get(), SOMAXCONN) == 0;
}

}  // namespace

Result<std::vector<Binding>> listeners_of(model::PortProtocol protocol) {
  std::vector<Binding> found;
  const std::string path = "/proc/thread-self/net/" + std::string(protocol_name(protocol));
  std::ifstream ipv4(path);
  if (!ipv4) return fail(ErrorKind::internal, "can't read " + path);
  add_listeners(ipv4, protocol, found);
  std::ifstream ipv6(path + "6");  // missing when IPv6 is switched off
  add_listeners(ipv6, protocol, found);
  return found;
}

Result<std::vector<Binding>> listeners_on(const std::set<model::Port>& ports) {
  std::vector<Binding> found;
  for (const model::PortProtocol protocol : {model::PortProtocol::tcp, model::PortProtocol::udp}) {
    const auto of_protocol = [&](model::Port port) { return port.protocol == protocol; };
    if (std::ranges::none_of(ports, of_protocol)) continue;
    SKEP_TRY_ASSIGN(const std::vector<Binding> all, listeners_of(protocol));
    found.insert(found.end(), all.begin(), all.end());
  }
  std::erase_if(found, [&](const Binding& one) { return !ports.contains(one.port); });
  return found;
}

bool has_ipv4_wildcard(model::Port port) {
  const Descriptor probe = new_socket(AF_INET, port.protocol);
  // Set SO_REUSEADDR, so that our test bind doesn't lock out a server that binds the port just now.
  if (port.protocol == model::PortProtocol::tcp) set_option(probe, SOL_SOCKET, SO_REUSEADDR, 1);
  return !bind_to(probe, SocketAddress(ip::address_v4(kUnusedLoopback), port.number));
}

Result<std::set<Address>> interface_addresses() {
  ifaddrs* list = nullptr;
  if (::getifaddrs(&list) != 0) {
    return fail_errno("can't list the node's addresses");
  }
  std::set<Address> all;
  for (const ifaddrs* one = list; one != nullptr; one = one->ifa_next) {
    const int family = one->ifa_addr != nullptr ? one->ifa_addr->sa_family : AF_UNSPEC;
    if (family != AF_INET && family != AF_INET6) continue;
    SocketAddress at;
    std::memcpy(at.data(), one->ifa_addr,
                family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6));
    if (family == AF_INET || !at.address().to_v6().is_link_local()) all.insert(at.address());
  }
  ::freeifaddrs(list);
  return all;
}

Result<Descriptor> reserving_socket(model::Port port, const Address& address) {
  const bool tcp = port.protocol == model::PortProtocol::tcp;
  const SocketAddress at(address, port.number);
  Descriptor socket = new_socket(at.protocol().family(), port.protocol);
  // IP_FREEBIND allows binding an IPv6 address that is still in duplicate address detection
  // ("tentative"), or an address that no interface has but that a route declares local.
  if (socket && set_option(socket, IPPROTO_IP, IP_FREEBIND, 1) &&
      (address.is_v4() ? reserve_ipv4(socket, tcp, at) : reserve_ipv6(socket, tcp, at))) {
    return socket;
  }
  const int code = errno;
  const ErrorKind kind = code == EADDRINUSE     ? ErrorKind::conflict
                         : code == EAFNOSUPPORT ? ErrorKind::unimplemented
                                                : ErrorKind::internal;
  return fail(kind, "can't reserve port " + model::port_text(port) + " on " + address.to_string() +
                        ": " + std::strerror(code));
}

// The rule recognizes the socket by IP_TRANSPARENT and SO_MARK
// (docs/internals/networks.md#the-nodes-firewall).
Status set_passes_firewall(const Descriptor& socket, bool passes) {
  if (set_option(socket, IPPROTO_IP, IP_TRANSPARENT, passes)) return {};
  return fail_errno("can't set IP_TRANSPARENT on a published port");
}

std::optional<Binding> binding_of(const Descriptor& socket) {
  const int family = socket_option(socket, SO_DOMAIN);
  const bool tcp = socket_option(socket, SO_TYPE) == SOCK_STREAM;
  if (family != AF_INET && family != AF_INET6) return std::nullopt;
  if (family == AF_INET6 && tcp && socket_option(socket, SO_ACCEPTCONN) == 0) return std::nullopt;
  SocketAddress at;
  auto size = static_cast<socklen_t>(at.capacity());
  struct stat file {};
  if (::getsockname(socket.get(), at.data(), &size) != 0 || ::fstat(socket.get(), &file) != 0)
    return std::nullopt;
  const model::PortProtocol protocol = tcp ? model::PortProtocol::tcp : model::PortProtocol::udp;
  return Binding{{at.port(), protocol}, at.address(), file.st_ino};
}

}  // namespace skep::ports
