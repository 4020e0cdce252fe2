// The nftables rules for the virtual IPs of an overlay. They set a firewall mark on requests to a
// virtual IP, and on no other packets.
// SPDX-License-Identifier: Apache-2.0
#include "overlay.hpp"

#include <bit>
#include <fstream>
#include <sstream>

#include "admission.hpp"
#include "sdk/net/namespace_file.hpp"
#include "sdk/net/netlink.hpp"
#include "skep/cpp/network.hpp"

namespace skep::lb_ipvs {
namespace {

// The most routes read from a task's namespace. skep adds one per subnet of the overlay, at most
// 32, but the task may add any number of its own.
constexpr size_t kTaskRoutesMax = 64;

constexpr const char* kOverlayIpRules = R"(
  map marks { type ipv4_addr : mark; }
  set twins { type ipv4_addr . ipv4_addr; flags dynamic; timeout 10s; size 65536; }

  chain requests {
    type filter hook input priority filter
    meta l4proto { tcp, udp } meta mark set ip daddr map @marks goto admit
  }
  chain sources {
    type nat hook postrouting priority srcnat
    meta mark 0 accept
    # A task that is its own backend would drop a packet from its own address.
    # nftables compares two fields only by way of a set.
    update @twins { ip saddr . ip saddr }
    ip saddr . ip daddr @twins snat to ct original ip daddr
    meta l4proto { tcp, udp } snat to :4096-32767
  }
)";

constexpr const char* kOverlayBridgeRules = R"(
  set targets { type inet_service; flags dynamic; size 65536; }

  chain to_stack {
    meta pkttype set host ether daddr set $bridge_mac
  }
  chain requests {
    type filter hook output priority filter
    meta mark != 0 ip frag-off & 0x1fff == 0 add @targets { th dport }
  }
  chain replies {
    type filter hook prerouting priority dstnat
    meta pkttype != other accept
    ip frag-off & 0x3fff != 0 goto to_stack
    ip protocol { tcp, udp } th dport 4096-32767 th sport @targets goto to_stack
    icmp type { destination-unreachable, time-exceeded } goto to_stack
  }
)";

}  // namespace

Tables overlay_tables(const sdk::IngressTunnel& ingress_tunnel) {
  net::Netlink netlink(net::NamespaceFile(ingress_tunnel.netns).descriptor());
  const std::optional<net::LinkInfo> tunnel = netlink.link(ingress_tunnel.device);
  for (const net::LinkInfo& link : netlink.links()) {
    if (!tunnel || link.index != tunnel->master) continue;
    return {{"ip", admission_rules() + kOverlayIpRules},
            {"bridge", filled(kOverlayBridgeRules, {{"bridge_mac", link.mac}})}};
  }
  throw sdk::Failure(SKEP_E_UNAVAILABLE,
                     "link " + ingress_tunnel.device + " is not a port of a bridge");
}

std::set<std::string> ranges_behind(const sdk::LbEndpoint& endpoint) {
  std::set<std::string> ranges;
  if (!net::is_namespace(endpoint.netns)) return ranges;
  net::in_namespace(net::NamespaceFile(endpoint.netns).descriptor(), [&] {
    std::ifstream routes("/proc/thread-self/net/route");
    if (!routes) throw sdk::Failure(SKEP_E_INTERNAL, "can't list the routes");
    for (std::string line; ranges.size() < kTaskRoutesMax && std::getline(routes, line);) {
      std::string link;
      std::string other;
      uint32_t first = 0;
      uint32_t mask = 0;
      // Skip the columns between destination and mask: gateway, flags, two counts and the metric.
      std::istringstream(line) >> link >> std::hex >> first >> other >> other >> other >> other >>
          other >> mask;
      if (link == endpoint.interface)
        ranges.insert(sdk::Ipv4Subnet{ntohl(first), std::popcount(mask)}.text());
    }
  });
  return ranges;
}

}  // namespace skep::lb_ipvs
