// One netlink message of a fixed layout is all that this sends, so skepd needs no netlink library.
// SPDX-License-Identifier: Apache-2.0
#include "features/address/interfaces.hpp"

#include <arpa/inet.h>
#include <endian.h>
#include <fmt/format.h>
#include <ifaddrs.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <netinet/if_ether.h>
#include <netpacket/packet.h>

#include <algorithm>
#include <cstring>
#include <memory>

#include "core/base/text.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"

namespace skep::address {
namespace {

constexpr std::string_view kLabelEnd = ":skep";
constexpr int kPacketsReadMax = 1000;  // at a time; more than a socket's buffer holds

struct [[gnu::packed]] Packet {
  ether_arp arp;
  std::array<char, 4> mark;
  uint64_t epoch;  // big-endian
};
constexpr std::array<char, 4> kMark = {'s', 'k', 'e', 'p'};

std::string label_for(const std::string& interface) {
  return interface.substr(0, IFNAMSIZ - 1 - kLabelEnd.size()) + std::string(kLabelEnd);
}

model::Ipv4 ip_in(const sockaddr* address) {
  return {ntohl(reinterpret_cast<const sockaddr_in*>(address)->sin_addr.s_addr)};
}

// Calls `visit` with each IPv4 address of the machine.
Status each_address(const auto& visit) {
  ifaddrs* list = nullptr;
  if (getifaddrs(&list) != 0) return fail_errno("reading interfaces");
  const std::unique_ptr<ifaddrs, decltype(&freeifaddrs)> owner(list, &freeifaddrs);
  for (const ifaddrs* entry = list; entry; entry = entry->ifa_next) {
    if (entry->ifa_addr && entry->ifa_addr->sa_family == AF_INET) visit(*entry);
  }
  return {};
}

// `harmless` is the error that means that there was nothing to do. The kernel answers before send() returns.
Status change_address(uint16_t type, const Interface& interface, model::Ipv4 ip, int harmless) {
  struct {
    nlmsghdr header;
    ifaddrmsg address;
    rtattr local_header{RTA_LENGTH(sizeof(uint32_t)), IFA_LOCAL};
    uint32_t local;
    rtattr label_header{RTA_LENGTH(IFNAMSIZ), IFA_LABEL};
    std::array<char, IFNAMSIZ> label{};
  } request{};
  const int flags =
      NLM_F_REQUEST | NLM_F_ACK | (type == RTM_NEWADDR ? NLM_F_CREATE | NLM_F_EXCL : 0);
  request.header = {
      .nlmsg_len = sizeof request, .nlmsg_type = type, .nlmsg_flags = static_cast<uint16_t>(flags)};
  request.address = {.ifa_family = AF_INET,
                     .ifa_prefixlen = 32,
                     .ifa_index = static_cast<uint32_t>(interface.index)};
  request.local = htonl(ip.bits);
  label_for(interface.name).copy(request.label.data(), IFNAMSIZ - 1);
  struct {
    nlmsghdr header;
    nlmsgerr outcome;
  } answer{};
  const std::string what = "changing the addresses of " + interface.name;
  const Descriptor link(socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_ROUTE));
  if (!link || send(link.get(), &request, sizeof request, 0) < 0 ||
      recv(link.get(), &answer, sizeof answer, 0) < 0)
    return fail_errno(what);
  errno = -answer.outcome.error;
  if (errno == 0 || errno == harmless) return {};
  return fail_errno(what);
}

}  // namespace

Result<std::map<model::Ipv4, std::string>> held_addresses() {
  std::map<model::Ipv4, std::string> held;
  SKEP_TRY(each_address([&](const ifaddrs& one) {
    if (std::string_view(one.ifa_name).ends_with(kLabelEnd))
      held[ip_in(one.ifa_addr)] = one.ifa_name;
  }));
  return held;
}

Result<Interface> interface_for(model::Ipv4 ip, Place place) {
  std::string name = place == Place::loopback ? "lo" : "";
  bool is_own = false;
  SKEP_TRY(each_address([&](const ifaddrs& one) {
    const std::string_view label = one.ifa_name;
    if (label.ends_with(kLabelEnd) || !one.ifa_netmask) return;
    const uint32_t mask = ip_in(one.ifa_netmask).bits, host = ip.bits & ~mask;
    is_own |= ip_in(one.ifa_addr) == ip;
    // The other nodes aren't on skep's own bridges.
    const bool is_inner =
        label.starts_with("skep") || label.starts_with("skb") || label.starts_with("ski");
    if (name.empty() && !is_inner &&
        (one.ifa_flags & (IFF_UP | IFF_BROADCAST | IFF_NOARP)) == (IFF_UP | IFF_BROADCAST) &&
        (ip_in(one.ifa_addr).bits & mask) == (ip.bits & mask) && host != 0 && host != ~mask)
      name = label.substr(0, label.find(':'));
  }));
  if (is_own && place == Place::lan)
    return fail(ErrorKind::busy, ip.str() + " is one of its own addresses; choose a free one");
  // A row has the gateway after its destination, as the address's bytes in the machine's order.
  for (const std::string& row : model::split(os::read_or_empty("/proc/net/route"), '\n')) {
    const std::vector<std::string> fields = model::split(row, '\t');
    if (fields.size() > 2 && model::parse_number<uint32_t>(fields[2], 16) == htonl(ip.bits))
      return fail(ErrorKind::busy, ip.str() + " is its gateway; choose a free address");
  }
  if (name.empty())
    return fail(ErrorKind::not_found,
                "no interface has " + ip.str() +
                    " among the hosts of its subnet; --lan needs a free address of the nodes' LAN");
  return Interface{static_cast<int>(if_nametoindex(name.c_str())), name};
}

Status add_address(const Interface& interface, model::Ipv4 ip) {
  return change_address(RTM_NEWADDR, interface, ip, EEXIST);
}

Status remove_address(const std::string& label, model::Ipv4 ip) {
  const std::unique_ptr<struct if_nameindex, decltype(&if_freenameindex)> all(if_nameindex(),
                                                                              &if_freenameindex);
  if (!all) return fail_errno("reading interfaces");
  // A label has only the start of a long name.
  for (const struct if_nameindex* one = all.get(); one->if_index != 0; ++one) {
    if (label_for(one->if_name) == label)
      SKEP_TRY(change_address(RTM_DELADDR, {static_cast<int>(one->if_index), one->if_name}, ip,
                              EADDRNOTAVAIL));
  }
  return {};
}

Result<Arp> Arp::open(const Interface& interface, model::Ipv4 ip) {
  Arp arp;
  arp.index_ = interface.index;
  arp.ip_ = ip;
  arp.socket_ = Descriptor(socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  sockaddr_ll own{
      .sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ARP), .sll_ifindex = interface.index};
  socklen_t size = sizeof own;
  auto* const name = reinterpret_cast<sockaddr*>(&own);
  if (!arp.socket_ || bind(arp.socket_.get(), name, size) != 0 ||
      getsockname(arp.socket_.get(), name, &size) != 0)
    return fail_errno("opening a packet socket on " + interface.name);
  std::copy_n(own.sll_addr, arp.mac_.size(), arp.mac_.begin());
  return arp;
}

Status Arp::probe() const {
  return send({}, 0);
}

Status Arp::announce(uint64_t epoch) const {
  return send(ip_, epoch);
}

Status Arp::send(model::Ipv4 sender, uint64_t epoch) const {
  Packet packet{{{htons(ARPHRD_ETHER), htons(ETH_P_IP), ETH_ALEN, 4, htons(ARPOP_REQUEST)}},
                kMark,
                htobe64(epoch)};
  const uint32_t from = htonl(sender.bits), about = htonl(ip_.bits);
  std::ranges::copy(mac_, packet.arp.arp_sha);
  std::memcpy(packet.arp.arp_spa, &from, sizeof from);
  std::memcpy(packet.arp.arp_tpa, &about, sizeof about);
  const sockaddr_ll everyone{.sll_family = AF_PACKET,
                             .sll_protocol = htons(ETH_P_ARP),
                             .sll_ifindex = index_,
                             .sll_halen = ETH_ALEN,
                             .sll_addr = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff}};
  if (sendto(socket_.get(), &packet, sizeof packet, 0, reinterpret_cast<const sockaddr*>(&everyone),
             sizeof everyone) < 0)
    return fail_errno("sending ARP for " + ip_.str());
  return {};
}

Arp::Heard Arp::heard() const {
  Heard all;
  std::optional<Claim>& best = all.claim;
  const uint32_t about = htonl(ip_.bits);
  for (int count = 0; count < kPacketsReadMax; ++count) {
    Packet packet{};
    sockaddr_ll from{};
    socklen_t size = sizeof from;
    if (recvfrom(socket_.get(), &packet, sizeof packet, 0, reinterpret_cast<sockaddr*>(&from),
                 &size) < 0)
      break;
    // A packet of another VLAN is for another host.
    if (from.sll_pkttype == PACKET_OTHERHOST || std::ranges::equal(packet.arp.arp_sha, mac_))
      continue;
    all.is_sought |= from.sll_pkttype == PACKET_BROADCAST &&
                     std::memcmp(packet.arp.arp_tpa, &about, sizeof about) == 0;
    if (std::memcmp(packet.arp.arp_spa, &about, sizeof about) != 0) continue;
    const uint64_t epoch = packet.mark == kMark ? be64toh(packet.epoch) : 0;
    if (!best || best->epoch < epoch)
      best = {fmt::format("{:02x}", fmt::join(packet.arp.arp_sha, ":")), epoch};
  }
  return all;
}

}  // namespace skep::address
