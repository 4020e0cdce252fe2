// Builds and checks an overlay's namespace. A port's name is derived from its endpoint's id, so
// finding it needs no saved state.
// SPDX-License-Identifier: Apache-2.0
#include "sandbox.hpp"

#include <linux/if_link.h>

#include "sdk/net/sysctl.hpp"

namespace skep::net_vxlan {
namespace {

constexpr const char* kBridgeName = "br0";

std::string port_name(const std::string& endpoint) {
  return sdk::interface_name("skv", endpoint);
}

net::LinkSpec bridge_spec(const NetworkSettings& network) {
  net::LinkSpec spec{kBridgeName, network.mtu, mac_of(network.gateway),
                     network.subnet.text_of_host(network.gateway)};
  for (const SubnetSettings& one : network.more_subnets)
    spec.more_addresses.push_back(one.subnet.text_of_host(one.gateway));
  return spec;
}

net::LinkSpec port_spec(const NetworkSettings& network, const std::string& name) {
  return {.name = name,
          .mtu = network.mtu,
          .bridge = kBridgeName,
          .switches = {{IFLA_BRPORT_LEARNING, false}, {IFLA_BRPORT_UNICAST_FLOOD, false}}};
}

// Adds to `drift` each `wanted` entry that is missing or wrong in the kernel's table, `present`. A
// key has several acceptable values while two endpoints claim the same address.
void compare_table(const std::string& entry_type,
                   const std::map<std::string, std::set<std::string>>& wanted,
                   const std::map<std::string, std::string>& present, net::Drift& drift) {
  for (const auto& [key, values] : wanted) {
    const auto found = present.find(key);
    if (found == present.end()) {
      drift.push_back(entry_type + " " + key + " is missing");
    } else if (!values.contains(found->second)) {
      drift.push_back(entry_type + " " + key + " leads to " + found->second + " instead of " +
                      *values.begin());
    }
  }
}

// Sets a sysctl, unless the kernel lacks its feature.
void set_if_present(const std::string& name, int value) {
  if (net::read_sysctl(name)) net::write_sysctls({{name, value}});
}

}  // namespace

void Sandbox::create(const std::string& path) {
  if (net::is_namespace(path)) return;
  net::create_namespace(path, [] {
    set_if_present("ipv4/ip_forward", 0);
    set_if_present("ipv6/conf/default/disable_ipv6", 1);
    set_if_present("bridge/bridge-nf-call-iptables", 0);
  });
}

// The links are removed first. The kernel destroys a namespace asynchronously, and its VXLAN id
// would stay taken until then (moby 28559).
void Sandbox::remove(const std::string& path) {
  if (net::is_namespace(path)) Sandbox(path).remove_links();
  net::remove_namespace(path);
}

void Sandbox::remove_links() {
  for (const net::LinkInfo& link : netlink_.links()) {
    if (link.kind == "vxlan" || link.kind == "veth") netlink_.remove_link(link.name);
  }
}

void Sandbox::build(net::Netlink& underlay, const NetworkSettings& network) {
  const std::scoped_lock lock(sets_);
  const int bridge = netlink_.make_bridge(kBridgeName, mac_of(network.gateway), "");
  net::correct_link(netlink_, bridge_spec(network));
  ensure_vxlan(underlay, netlink_,
               {network.device(), network.device_tunnel(), network.mtu, {}, file_.descriptor()});
  if (netlink_.link(network.device()).value().master != bridge) {
    peers_.demand_full_set();
    virtual_ips_.demand_full_set();
  }
  net::correct_link(netlink_, port_spec(network, network.device()));
}

int Sandbox::index_of(const std::string& link) {
  const std::optional<net::LinkInfo> found = netlink_.link(link);
  if (!found) throw sdk::Failure(SKEP_E_UNAVAILABLE, "the overlay's link " + link + " is gone");
  return found->index;
}

net::VethPair Sandbox::pair_of(const NetworkSettings& network, const std::string& endpoint) {
  return {network.id, endpoint, port_spec(network, port_name(endpoint))};
}

void Sandbox::join(const net::VethPair& pair) {
  pin_to_port(netlink_, net::connect_pair(netlink_, pair), pair.interface.mac);
}

void Sandbox::leave(const std::string& endpoint) {
  netlink_.remove_link(port_name(endpoint));
}

void Sandbox::keep_only(const std::vector<std::string>& endpoints) {
  std::set<std::string> kept;
  for (const std::string& endpoint : endpoints) kept.insert(port_name(endpoint));
  for (const net::LinkInfo& link : netlink_.links()) {
    if (link.kind == "veth" && !kept.contains(link.name)) netlink_.remove_link(link.name);
  }
}

void Sandbox::compare(const NetworkSettings& network, const std::vector<net::VethPair>& pairs,
                      net::Drift& drift) {
  const net::LinkSnapshot links(netlink_);
  if (!links.compare(bridge_spec(network), std::string("bridge ") + kBridgeName, drift)) return;
  // For each MAC, the bridge ports (interface indexes) that it may be forwarded to. A MAC that is
  // moving to or from this node has two: its container's veth, and the VXLAN.
  std::map<std::string, std::set<int>> ports;
  for (const net::VethPair& pair : pairs) {
    if (net::compare_pair(links, pair, drift) && !pair.netns.empty())
      ports[pair.interface.mac].insert(links.index_of(pair.port.name));
  }
  const std::scoped_lock lock(sets_);
  compare_virtual_ips(links.index_of(kBridgeName), drift);
  const std::string device = network.device();
  const int vxlan = links.index_of(device);
  const EntryTables present = read_entries(netlink_, vxlan);
  if (links.compare(port_spec(network, device), "VXLAN " + device, drift)) {
    compare_tunnel(netlink_, device, network.device_tunnel(), drift);
    compare_peers(present, drift);
    for (const auto& [id, peer] : peers_.entries()) ports[peer.mac].insert(vxlan);
  }
  for (const auto& [mac, wanted] : ports) {
    if (present.ports.contains(mac) && wanted.contains(present.ports.at(mac))) continue;
    drift.push_back("the bridge's forwarding entry " + mac + " is missing or on a wrong port");
  }
}

void Sandbox::compare_peers(const EntryTables& present, net::Drift& drift) const {
  std::map<std::string, std::set<std::string>> neighbours;
  std::map<std::string, std::set<std::string>> nodes;
  for (const auto& [id, peer] : peers_.entries()) {
    neighbours[peer.address].insert(peer.mac);
    nodes[peer.mac].insert(peer.node_address);
  }
  compare_table("neighbour", neighbours, present.neighbours, drift);
  compare_table("forwarding entry", nodes, present.nodes, drift);
  if (!peers_.known()) return;  // The entries of an earlier driver stay until a full set comes.
  for (const auto& [address, mac] : present.neighbours) {
    if (!neighbours.contains(address))
      drift.push_back("neighbour " + address + " belongs to no peer");
  }
  for (const auto& [mac, node] : present.nodes) {
    if (!nodes.contains(mac)) drift.push_back("forwarding entry " + mac + " belongs to no peer");
  }
}

void Sandbox::compare_virtual_ips(int bridge, net::Drift& drift) {
  std::set<std::string> present = single_addresses(netlink_, bridge);
  for (const std::string& address : virtual_ips_.addresses()) {
    if (present.erase(address) == 0) drift.push_back("virtual IP " + address + " is missing");
  }
  if (!virtual_ips_.known()) return;
  for (const std::string& address : present)
    drift.push_back("virtual IP " + address + " belongs to no service");
}

int64_t Sandbox::apply_peers(const NetworkSettings& network, sdk::Apply<sdk::Peer> change) {
  for (sdk::Peer& peer : change.upsert) {
    peer.mac = checked_mac(peer.mac);
    if (network.encryption) peer.node_address = wireguard_address(peer.node_address);
  }
  const std::scoped_lock lock(sets_);
  const int vxlan = index_of(network.device());
  return peers_.apply(
      change, [&] { return peer_entries(netlink_, vxlan); },
      [&](const sdk::Peer& peer) { add_peer(netlink_, vxlan, peer); },
      [&](const std::string& entry) { remove_peer_entry(netlink_, vxlan, entry); });
}

int64_t Sandbox::apply_virtual_ips(const sdk::Apply<sdk::VirtualIp>& change) {
  const std::scoped_lock lock(sets_);
  const int bridge = index_of(kBridgeName);
  return virtual_ips_.apply(
      change, [&] { return single_addresses(netlink_, bridge); },
      [&](const sdk::VirtualIp& vip) { netlink_.add_address(bridge, vip.address); },
      [&](const std::string& address) { remove_single_address(netlink_, bridge, address); });
}

}  // namespace skep::net_vxlan
