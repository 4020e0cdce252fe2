// Parses the tables of sockets and routes in /proc/net. An address there is in network byte order,
// but is printed in hex as native 32-bit words.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/kernel_tables.hpp"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <bit>
#include <cstdio>
#include <fstream>
#include <string>

#include "daemon/ports/sockets.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::agent {
namespace {

// The most routes that a node reports to the managers. The managers store them in the Node object,
// which a router's full routing table would make too large.
constexpr size_t kRoutesMax = 512;
// A TCP peer counts as gone after more unanswered retransmissions or window probes than this. The
// fourth is sent after 3 s or later.
constexpr unsigned kUnansweredMax = 3;

bool is_loopback(const char* hex) {
  in6_addr address{};
  uint32_t* words = address.s6_addr32;
  const int count = std::sscanf(hex, "%8x%8x%8x%8x", words, words + 1, words + 2, words + 3);
  if (count == 4 && !IN6_IS_ADDR_V4MAPPED(&address)) return IN6_IS_ADDR_LOOPBACK(&address);
  return ntohl(words[count == 4 ? 3 : 0]) >> 24 == IN_LOOPBACKNET;
}

bool has_sender(std::istream& table) {
  for (std::string line; std::getline(table, line);) {
    char peer[33];
    unsigned state = 0;
    unsigned unsent = 0;
    unsigned retransmissions = 0;
    unsigned probes = 0;
    if (std::sscanf(line.c_str(), "%*u: %*s %32[0-9A-F]:%*x %x %x:%*x %*s %x %*u %u", peer, &state,
                    &unsent, &retransmissions, &probes) != 5) {
      continue;  // header line
    }
    const bool closed = state == TCP_FIN_WAIT1 || state == TCP_CLOSING || state == TCP_LAST_ACK;
    const bool answers = std::max(retransmissions, probes) <= kUnansweredMax;
    if (closed && unsent > 0 && answers && !is_loopback(peer)) return true;
  }
  return false;
}

}  // namespace

Result<bool> has_unsent_data() {
  std::ifstream ipv4("/proc/thread-self/net/tcp");
  if (!ipv4) return fail(ErrorKind::internal, "can't read /proc/thread-self/net/tcp");
  std::ifstream ipv6("/proc/thread-self/net/tcp6");  // IPv4 clients of a socket for both families
  return has_sender(ipv4) || has_sender(ipv6);
}

Result<std::set<model::Port>> listening_ports(const std::set<model::Port>& ports) {
  SKEP_TRY_ASSIGN(const std::vector<ports::Binding> listeners, ports::listeners_on(ports));
  std::set<model::Port> found;
  for (const ports::Binding& one : listeners) {
    if (!one.address.is_loopback()) found.insert(one.port);
  }
  return found;
}

Result<Listeners> tcp_listeners() {
  SKEP_TRY_ASSIGN(const auto all, ports::listeners_of(model::PortProtocol::tcp));
  Listeners found;
  for (const ports::Binding& one : all)
    (one.address.is_loopback() ? found.loopback : found.open).insert(one.port.number);
  return found;
}

// Returns `address` if this machine has it, or else the source address of the route to it. A
// successful bind() doesn't prove the address local, because the sysctl ip_nonlocal_bind allows
// binding any address. So connect() must succeed too.
model::Ipv4 local_address_for(model::Ipv4 address) {
  for (const bool bound : {true, false}) {
    const Descriptor probe(socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
    sockaddr_in place{};
    place.sin_family = AF_INET;
    place.sin_addr.s_addr = htonl(address.bits);
    auto* const name = reinterpret_cast<sockaddr*>(&place);
    socklen_t bytes = sizeof place;
    if (bound && bind(probe.get(), name, bytes) != 0) continue;
    if (connect(probe.get(), name, bytes) == 0 && getsockname(probe.get(), name, &bytes) == 0)
      return {ntohl(place.sin_addr.s_addr)};
  }
  return {};
}

std::vector<model::Cidr> machine_routes() {
  std::set<model::Cidr> routes;
  std::ifstream table("/proc/thread-self/net/route");
  for (std::string line; routes.size() < kRoutesMax && std::getline(table, line);) {
    uint32_t destination = 0;
    uint32_t mask = 0;
    if (std::sscanf(line.c_str(), "%*s %x %*x %*x %*d %*d %*d %x", &destination, &mask) != 2)
      continue;
    if (IN_BADCLASS(ntohl(destination))) continue;  // reserved; lb-ipvs has routes there
    // Skip the default route, and the two /1 routes with which VPNs replace it.
    const auto prefix = static_cast<uint8_t>(std::popcount(mask));
    if (destination != 0 && prefix > 1) routes.insert({{ntohl(destination)}, prefix});
  }
  return {routes.begin(), routes.end()};
}

}  // namespace skep::agent
