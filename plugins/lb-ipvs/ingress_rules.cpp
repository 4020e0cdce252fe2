// The nftables side of ingress.hpp. Flows 2 and 3 are identified by their conntrack zones, which also
// keep flow 3 apart from the client's own entry when the client is on this node.
//
// Bit offsets in a tunnelled packet, from the UDP header on (@th):
//   96 tunnel id, whose low 16 bits at 104 are the port   192 version   368 inner destination
// After the tunnel the backend's address is at bit 16 of the frame (@ll).
// SPDX-License-Identifier: Apache-2.0
#include <netlink/route/link/vxlan.h>

#include "ingress.hpp"
#include "sdk/net/libnl.hpp"
#include "sdk/net/netlink.hpp"
#include "skep/cpp/network.hpp"

namespace skep::lb_ipvs {
namespace {

constexpr int64_t kTcpIpHeaderBytes = 40;

constexpr const char* kTunnelRules = R"(
  map nodes { type ipv4_addr : ipv4_addr; }
  map envelopes { typeof ip daddr : @th,96,128; }
  # Mark and priority outlive the outer header. These two turn them back into an address and a port.
  map senders { type mark : ipv4_addr; flags dynamic; size 65536; }
  map targets { typeof meta priority : tcp dport; flags dynamic; size 65536; }

  chain read_header {
    @th,192,32 != 1 drop
    @th,96,8 != 0 accept  # a reply
    meta mark set @nh,96,32 add @senders { meta mark : ip saddr }
    meta priority set @th,96,32 add @targets { meta priority : @th,104,16 }
  }
  chain write_header {
    ip daddr set meta mark map @senders meta mark set 0 \
      @th,96,128 set 0xffffff00024200000000024200000001 accept
    ip daddr set @th,368,32 @th,96,128 set ip daddr map @envelopes \
      ip daddr set ip daddr map @nodes accept
    drop
  }
  chain tunnel_in {
    type filter hook input priority 500
    udp dport $tunnel_port goto read_header
    iifname "$tunnel" drop
  }
  chain tunnel_out {
    type route hook output priority -500
    udp dport $tunnel_port ip daddr $node goto write_header
  }
)";

constexpr const char* kTranslationRules = R"(
  set tcp_ports { type inet_service; }
  set udp_ports { type inet_service; }
  set tcp_bound { type ipv4_addr . inet_service; }
  set udp_bound { type ipv4_addr . inet_service; }

  chain zones {
    type filter hook prerouting priority raw
    iifname "$veth" ct original zone set $director_zone accept
    iifname "$tunnel" ct original zone set $tunnel_zone accept
    ip daddr $aliases drop
    # A UDP flow must not stay with the entry that it got before the port was published or removed.
    udp dport @udp_ports fib daddr type local iif != lo ct original zone set $udp_zone
    ip daddr . udp dport @udp_bound iif != lo ct original zone set $udp_zone
  }
  chain to_director {
    tcp dport @tcp_ports dnat to $director
    udp dport @udp_ports dnat to $director
    ip daddr . tcp dport @tcp_bound dnat to $director
    ip daddr . udp dport @udp_bound dnat to $director
  }
  chain to_container {
    meta l4proto { tcp, udp } @ll,16,32 & $bridge_mask == $bridge_first \
      dnat to @ll,16,32 : meta priority map @targets
    drop
  }
  chain destinations {
    type nat hook prerouting priority dstnat - 1
    iifname "$tunnel" goto to_container
    fib daddr type != local accept
    socket mark != $reserved_mark accept  # a process of the node keeps its port
    ip daddr != 127.0.0.0/8 goto to_director
  }
  chain own_destinations {
    type nat hook output priority -101
    fib daddr type local goto to_director
  }
  # Loopback and bridge addresses mean something else on another node.
  chain sources {
    type nat hook postrouting priority srcnat - 1
    oifname "$veth" ip saddr $bridge_subnet masquerade
    oifname "$veth" fib saddr type local masquerade
    ct original zone $director_zone ip saddr $veth_address snat to $local_source
    ct original zone $tunnel_zone ip saddr $bridge_subnet snat to $local_source
  }
)";

constexpr const char* kRoutingRules = R"(
  chain note_sender {
    type filter hook prerouting priority -199
    iifname "$tunnel" ct state invalid,untracked drop
    iifname "$tunnel" ct direction original ct mark set meta mark meta mark set 0
  }
  chain hide_client {
    type filter hook prerouting priority 500
    ct original zone $director_zone ct direction original ip saddr set $behind_veth
    ct original zone $director_zone ct direction reply ip daddr set $behind_veth
    ct original zone $tunnel_zone ct direction original ip saddr set $behind_tunnel \
      meta priority set none
    ct original zone $tunnel_zone ct direction reply ip daddr set $behind_tunnel
  }
  chain restore_client {
    type filter hook postrouting priority -500
    ip saddr { $behind_veth, $behind_tunnel } ip saddr set ct original ip saddr
    ip daddr { $behind_veth, $behind_tunnel } ip daddr set ct original ip saddr
  }
  chain into_tunnel {
    type filter hook postrouting priority 500
    oifname != "$tunnel" accept
    tcp flags syn tcp option maxseg size set $segment_bytes
    ct original zone $tunnel_zone meta mark set ct mark
  }
)";

// The destination MAC of a tunnelled frame names the backend, not this device.
constexpr const char* kDeviceRules = R"(
  chain arrivals {
    type filter hook ingress device "$tunnel" priority 0
    meta protocol != ip drop
    meta pkttype set host
  }
)";

uint32_t udp_port_of(const std::string& device) {
  return net::Netlink(net::LinkGroup()).request([&](nl_sock* socket) {
    rtnl_link* found = nullptr;
    net::require(rtnl_link_get_kernel(socket, 0, device.c_str(), &found), "the link ", device);
    const net::Link link(found);
    if (!rtnl_link_is_vxlan(found))
      throw sdk::Failure(SKEP_E_INVALID, device + " is not a VXLAN device");
    uint32_t port = 0;
    net::require(rtnl_link_vxlan_get_port(found, &port), "the port of ", device);
    return port;
  });
}

}  // namespace

Tables ingress_tables(const sdk::LbFabric& fabric, const sdk::LbEndpoint& bridge) {
  const std::string& cidr = bridge.addresses.at(0);
  const std::string gateway = cidr.substr(0, cidr.find('/'));
  const int prefix = std::stoi(cidr.substr(gateway.size() + 1));
  const auto mask = static_cast<uint32_t>(~uint64_t{0} << (32 - prefix));
  const sdk::Ipv4Subnet subnet = {sdk::Ipv4Subnet::number_of(gateway).value() & mask, prefix};
  const std::map<std::string, std::string> values = {
      {"node", fabric.address},
      // A single-node cluster may run on 127.0.0.1, which a container would treat as its own
      // address.
      {"local_source", fabric.address.starts_with("127.") ? gateway : fabric.address},
      {"tunnel", fabric.device},
      {"tunnel_port", std::to_string(udp_port_of(fabric.device))},
      {"segment_bytes", std::to_string(fabric.mtu - kTcpIpHeaderBytes)},
      {"bridge_subnet", subnet.text()},
      {"bridge_first", std::to_string(subnet.first)},
      {"bridge_mask", std::to_string(mask)},
      {"reserved_mark", std::to_string(SKEP_LB_RESERVED_MARK)},
      {"director", kDirectorAddress},
      {"veth", kVethName},
      {"veth_address", kVethAddress},
      {"behind_veth", kBehindVeth},
      {"behind_tunnel", kBehindTunnel},
      {"aliases", kAliasSubnet},
      {"director_zone", "29547"},  // "sk"
      {"tunnel_zone", "29548"},
      {"udp_zone", "29549"}};
  return {{"ip", filled(std::string(kTunnelRules) + kTranslationRules + kRoutingRules, values)},
          {"netdev", filled(kDeviceRules, values)}};
}

}  // namespace skep::lb_ipvs
