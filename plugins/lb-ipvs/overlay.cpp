// Only a request to a virtual IP has a mark.
// SPDX-License-Identifier: Apache-2.0
#include "overlay.hpp"

#include "admission.hpp"
#include "sdk/net/namespace_file.hpp"
#include "sdk/net/netlink.hpp"

namespace skep::lb_ipvs {
namespace {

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

Tables overlay_tables(const sdk::LbFabric& fabric) {
  net::Netlink netlink(net::NamespaceFile(fabric.netns).descriptor());
  const std::optional<net::LinkInfo> tunnel = netlink.link(fabric.device);
  for (const net::LinkInfo& link : netlink.links()) {
    if (!tunnel || link.index != tunnel->master) continue;
    return {{"ip", admission_rules() + kOverlayIpRules},
            {"bridge", filled(kOverlayBridgeRules, {{"bridge_mac", link.mac}})}};
  }
  throw sdk::Failure(SKEP_E_UNAVAILABLE, "link " + fabric.device + " is not a port of a bridge");
}

}  // namespace skep::lb_ipvs
