// The nftables rules for published ports. After IPVS has chosen a backend, a connection is tracked
// as one flow on the balancing node and one on the backend's node (flows 2 and 3 in ingress.hpp).
// Conntrack zones identify them, and keep the latter apart from a local client's own entry.
//
// The rules read raw packet fields at these bit offsets:
//  tunnelled packet, from the UDP header (@th)   96 VXLAN id, 104 its low 16 bits (backend port),
//                                                192 format version, 368 inner destination
//  decapsulated frame (@ll)                      16 the backend's address
//  ICMP error (@th)                              136 protocol, 224 source port of quoted packet
// SPDX-License-Identifier: Apache-2.0
#include <netlink/route/link/vxlan.h>

#include "admission.hpp"
#include "ingress.hpp"
#include "sdk/net/cidr.hpp"
#include "sdk/net/firewall_tags.hpp"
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
  # A node is kept as long as its idle connections. There is room for every port.
  map entry_nodes { type mark : ipv4_addr; flags dynamic; timeout 5d; size 65536; }
  map target_ports { typeof meta priority : tcp dport; flags dynamic; timeout 10s; size 65536; }

  chain read_header {
    @th,192,32 != 1 drop
    @th,96,8 != 0 meta mark set 0 accept  # a reply
    @th,120,8 != 0 drop
    meta mark set @nh,96,32 update @entry_nodes { meta mark : ip saddr }
    meta priority set @th,96,32 update @target_ports { meta priority : @th,104,16 }
  }
  chain write_header {
    ip daddr set meta mark map @entry_nodes meta mark set 0 \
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
  set yielded { type ipv4_addr . inet_proto . inet_service; }
  set udp_numbers { typeof @th,224,16; }  # of both sets, to find them in an ICMP error
  set served { type ipv4_addr . inet_proto . inet_service; }
  set shadowed { type ipv4_addr . ipv4_addr . ipv4_addr; }

  chain zones {
    type filter hook prerouting priority raw
    iifname "$veth" tcp flags == 0x32 @th,104,8 set 0x10
    iifname "$veth" ct original zone set $director_zone accept
    iifname "$tunnel" ct original zone set $tunnel_zone accept
    ip daddr $aliases drop
    # A UDP flow must not stay with the entry that it got before the port was published or removed.
    udp dport @udp_ports fib daddr type local iif != lo ct original zone set $udp_zone
    ip daddr . udp dport @udp_bound iif != lo ct original zone set $udp_zone
    icmp type { destination-unreachable, time-exceeded } @th,136,8 17 iif != lo \
      @th,224,16 @udp_numbers fib daddr type local ct original zone set $udp_zone
  }
  chain to_director {
    ip daddr . meta l4proto . th dport @yielded return
    tcp dport @tcp_ports goto new_client
    udp dport @udp_ports goto new_client
    ip daddr . tcp dport @tcp_bound goto new_client
    ip daddr . udp dport @udp_bound goto new_client
  }
  chain to_container {
    meta l4proto { tcp, udp } @ll,16,32 & $bridge_mask == $bridge_first \
      dnat to @ll,16,32 : meta priority map @target_ports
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
    ip daddr $aliases drop
  }
  # The backend would answer a client from one of its own networks on the wrong link.
  chain alias_client {
    snat to ip saddr & 0.255.255.255 | 242.0.0.0
  }
  chain to_backend {
    ip saddr $bridge_subnet goto alias_client
    meta mark $alias_mark goto alias_client
    $alias_shadowed
    goto keep_address
  }
  # A UDP flow gets all that its backend sends to that address and port. So a container gets no
  # port of the node's servers, not even by a clash with another flow.
  chain keep_address {
    udp sport >= 32768 snat to ip saddr : 32768-65535
    snat to ip saddr
  }
  chain hide_container {
    meta l4proto udp masquerade to :32768-65535
    masquerade
  }
  # Loopback and bridge addresses mean something else on another node. `snat to ip saddr` keeps
  # later rules from masquerading an outside client that has the address of a container.
  chain sources {
    type nat hook postrouting priority srcnat - 1
    oifname "$veth" iifname "$bridge" goto hide_container
    oifname "$veth" iifgroup & $group_mask == $group goto hide_container
    oifname "$veth" fib saddr type local masquerade
    ct original zone $director_zone ip saddr $veth_address udp sport >= 32768 \
      snat to $local_source:32768-65535
    ct original zone $director_zone ip saddr $veth_address snat to $local_source
    ct original zone $director_zone oifname "$bridge" goto to_backend
    ct original zone $tunnel_zone ip daddr . meta l4proto . th dport @served goto to_backend
    ct original zone $tunnel_zone drop
    oifname "$veth" goto keep_address
    oifname "$tunnel" goto keep_address
  }
)";

// The rules that decide which clients may connect to a published port. `iif 0` matches a packet
// that originates on this node.
constexpr const char* kClientRules = R"(
  set restricted { type inet_proto . inet_service; }
  set allowed { type inet_proto . inet_service . ipv4_addr . ipv4_addr; }
  set closed_to_containers { type inet_proto . inet_service; }
  set flooded { type inet_service; flags dynamic; timeout 1m; size 65536; }

  chain check_container {
    iifname "$bridge" ip saddr != $bridge_subnet drop
    meta l4proto . th dport @closed_to_containers drop
  }
  chain check_client {
    iifname $bridges goto check_container
    iif != 0 ip saddr 240.0.0.0/6 drop
    iif != 0 fib saddr type local drop
    meta l4proto . th dport != @restricted return
    $return_allowed
    drop
  }
  chain new_client {
    tcp flags & syn == 0 accept  # IPVS must never see an ACK that conntrack couldn't check
    meta priority $ebpf_tag accept  # during a swap, lb-ebpf has taken the flow
    jump check_client
    iif != 0 iifname != $bridges meta l4proto . th dport @heeding meta priority set $tag accept
    meta l4proto udp dnat to $director
    # A cookie would lead a container past the node's forward rules.
    iif 0 dnat to $director
    iifgroup & $group_mask == $group dnat to $director
    add @half_open { ip saddr . tcp sport . tcp dport } dnat to $director
    update @flooded { tcp dport } counter name "overflows" meta mark set $cookie_mark
  }
  # The kernel sends the SYN once the client has returned the cookie. The backend's options aren't
  # known before that, so none are offered.
  chain cookie {
    synproxy mss $segment_bytes
    drop
  }
  chain cookies {
    type filter hook input priority filter - 10
    meta mark $cookie_mark goto cookie
    tcp dport @flooded ct state new,invalid tcp flags & syn == 0 iif != lo goto cookie
  }
  chain into_director {
    type filter hook postrouting priority -499
    oifname != "$veth" accept
    # A backend answers some SYNs with a bare ACK, after which IPVS would keep the flow for days.
    # So it passes IPVS with SYN and URG set, and the chain `zones` restores the flags.
    tcp flags == ack ct direction reply ct status ! assured @th,104,8 set 0x32
    ip daddr != $director accept
    jump check_client
    iif 0 meta l4proto tcp accept
    goto admit
  }
)";

// The rules for a first packet that `new_client` has left to the node's firewall
// (sdk/net/firewall_tags.hpp). Its copy is translated in the output hook, and conntrack then
// forwards the rest of the flow. Only a client that the firewall admits gets a cookie.
constexpr const char* kFirewallRules = R"(
  set heeding { type inet_proto . inet_service; }

  chain hand_back {
    $hand_back
  }
  # An entry from before the port was published may have the same reply. Conntrack would then give
  # the client another port.
  chain keep_port {
    type nat hook input priority 99
    meta priority $tag meta l4proto udp snat to ip saddr : udp sport
  }
  chain passed {
    type filter hook input priority $after_firewalls
    meta priority != $tag accept
    meta l4proto udp goto hand_back
    add @half_open { ip saddr . tcp sport . tcp dport } goto hand_back
    update @flooded { tcp dport } counter name "overflows" goto cookie
  }
  # A copy is untracked until it gets a zone.
  chain track_copies {
    type filter hook output priority raw
    meta priority != $tag accept
    meta l4proto udp ct original zone set $udp_zone
    meta l4proto tcp ct zone set 0
    meta priority set none
  }
)";

constexpr const char* kRoutingRules = R"(
  chain note_sender {
    type filter hook prerouting priority -199
    iifname != "$tunnel" accept
    # Replies have no zone, so any flow of the node could match.
    ct direction reply ct original zone $director_zone ct original ip daddr $aliases accept
    ct direction original meta mark != 0 ip saddr != 127.0.0.0/8 \
      ct mark set meta mark meta mark set 0 accept
    drop
  }
  chain hide_client {
    type filter hook prerouting priority 500
    ip saddr $director iifname != "$veth" drop
    ip daddr $director iifname != $bridges fib saddr oifname $bridges ip saddr set $behind_uplink
    ip saddr $director ct reply ip daddr != $veth_address fib daddr oifname $bridges \
      ip daddr set $behind_uplink
    ct original zone != { $director_zone, $tunnel_zone } accept
    # Replies have no zone, so a neighbour's packet with a backend's address would match.
    ct direction reply iifname != "$bridge" iifname != "$tunnel" iif != lo drop
    ct timeout set "handshake"
    # For the chain `to_backend`, whose hook can't look up a route.
    ct status ! confirmed ip daddr $bridge_subnet fib saddr oifname $bridges meta mark set $alias_mark
    ct original zone $director_zone ct direction original ip saddr set $behind_veth
    ct original zone $director_zone ct direction reply ip daddr set $behind_veth
    ct original zone $tunnel_zone ct direction original ip saddr set $behind_tunnel \
      meta priority set none
    ct original zone $tunnel_zone ct direction reply ip daddr set $behind_tunnel
  }
  chain restore_client {
    type filter hook postrouting priority -500
    ip saddr { $behind_veth, $behind_tunnel, $behind_uplink } ip saddr set ct original ip saddr
    ip daddr { $behind_veth, $behind_tunnel, $behind_uplink } ip daddr set ct original ip saddr
  }
  chain into_tunnel {
    type filter hook postrouting priority 500
    oifname != "$tunnel" accept
    ct state untracked drop  # it has missed the NAT chains, as all packets to a tunnel's port do
    tcp flags syn tcp option maxseg size set $segment_bytes
    ct original zone $tunnel_zone meta mark set ct mark
  }
)";

// nftables rules at the ingress hooks of the ingress tunnel and of the veth to the IPVS director.
//
// A tunnelled frame's destination MAC encodes the backend and isn't the device's own, so the rules
// set its packet type to `host` to make the kernel accept it. They also clear "don't fragment" in
// UDP datagrams to a backend, because after NAT no client could act on an ICMP "too big" error.
// Recent kernels allow changing that bit only in this hook.
constexpr const char* kDeviceRules = R"(
  chain arrivals {
    type filter hook ingress device "$tunnel" priority 0
    meta protocol != ip drop
    meta pkttype set host
    @ll,16,32 0 meta mark set 0  # a reply, which an encrypted ingress tunnel has marked
    @ll,16,32 != 0 ip protocol udp ip frag-off 0x4000 ip frag-off set 0
  }
  chain from_director {
    type filter hook ingress device "$veth" priority 0
    ip saddr != $director ip protocol udp ip frag-off 0x4000 ip frag-off set 0
  }
)";

// Returns nftables rules that test whether a packet's source is in one of a set's subnets. The
// subnets may overlap, which an interval set forbids, so the set has plain elements: `key` . first
// address . last address. There is one rule per prefix length. It computes the first and last
// address of the subnet of that length around the source, and looks them up. `rest` ends each rule,
// with the set's name and the verdict.
std::string for_each_prefix(const std::string& key, const std::string& rest) {
  std::string rules;
  for (int prefix = 0; prefix <= 32; ++prefix) {
    const uint32_t mask = mask_of(prefix);
    rules += key + " . ip saddr & " + sdk::Ipv4Subnet::text_of(mask) + " . ip saddr | " +
             sdk::Ipv4Subnet::text_of(~mask) + " " + rest + "\n";
  }
  return rules;
}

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

Tables ingress_tables(const sdk::IngressTunnel& ingress_tunnel, const sdk::LbEndpoint& bridge) {
  const std::string& cidr = bridge.addresses.at(0);
  const std::string gateway = os::without_prefix(cidr);
  const int prefix = std::stoi(cidr.substr(gateway.size() + 1));
  const uint32_t mask = mask_of(prefix);
  const sdk::Ipv4Subnet subnet = {sdk::Ipv4Subnet::number_of(gateway).value() & mask, prefix};
  const std::map<std::string, std::string> values = {
      {"node", ingress_tunnel.address},
      // The source address that containers see for clients on this node. It is the node's address,
      // unless that is 127.x.x.x (possible with a single node): a container would reply to itself.
      {"local_source",
       ingress_tunnel.address.starts_with("127.") ? gateway : ingress_tunnel.address},
      {"tunnel", ingress_tunnel.device},
      {"tunnel_port", std::to_string(udp_port_of(ingress_tunnel.device))},
      {"segment_bytes", std::to_string(ingress_tunnel.mtu - kTcpIpHeaderBytes)},
      {"bridge", bridge.interface},
      // The default bridge and net-bridge's user-defined bridges. They are matched by name, because
      // that is all that nftables knows of a route's interface.
      {"bridges", "{ \"" + bridge.interface + "\", \"skb*\", \"ski*\" }"},
      {"bridge_subnet", subnet.text()},
      {"bridge_first", std::to_string(subnet.first)},
      {"bridge_mask", std::to_string(mask)},
      {"reserved_mark", std::to_string(SKEP_LB_RESERVED_MARK)},
      {"director", kDirectorAddress},
      {"veth", kVethName},
      {"veth_address", kVethAddress},
      {"behind_veth", kBehindVeth},
      {"behind_tunnel", kBehindTunnel},
      {"behind_uplink", kBehindUplink},
      {"return_allowed", for_each_prefix("meta l4proto . th dport", "@allowed return")},
      {"alias_shadowed", for_each_prefix("ip daddr", "@shadowed goto alias_client")},
      {"group", std::to_string(net::kGroupFamily)},
      {"group_mask", std::to_string(net::kGroupFamilyMask)},
      {"tag", std::to_string(net::kIpvsFirewallTag)},
      {"ebpf_tag", std::to_string(net::kEbpfFirewallTag)},
      {"after_firewalls", net::kAfterFirewalls},
      {"hand_back", net::kHandBack},
      {"cookie_mark", "0x736b636b"},
      {"alias_mark", "0x736b616c"},
      {"aliases", kAliasSubnet},
      {"director_zone", "29547"},  // "sk"
      {"tunnel_zone", "29548"},
      {"udp_zone", "29549"}};
  const std::string rules = admission_rules() + kTunnelRules + kClientRules + kFirewallRules +
                            kTranslationRules + kRoutingRules;
  return {{"ip", filled(rules, values)}, {"netdev", filled(kDeviceRules, values)}};
}

}  // namespace skep::lb_ipvs
