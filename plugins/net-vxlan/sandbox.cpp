// A port's name follows from its endpoint's id, so it is found without any memory.
// SPDX-License-Identifier: Apache-2.0
#include "sandbox.hpp"

#include <linux/if_link.h>

#include <filesystem>
#include <fstream>

#include "links.hpp"

namespace skep::net_vxlan {
namespace {

constexpr const char* bridge_name = "br0";

std::string port_name(const std::string& endpoint) {
  return sdk::interface_name("skv", endpoint);
}

// A kernel without the feature has no such setting.
void set_if_present(const std::string& name, int value) {
  const std::string path = "/proc/sys/net/" + name;
  if (!std::filesystem::exists(path)) return;
  std::ofstream file(path);
  if (!(file << value << std::flush)) throw sdk::Failure(SKEP_E_DENIED, "can't write " + path);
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

// The kernel clears a namespace away later, and until then its VXLAN id would be taken (moby 28559).
void Sandbox::remove(const std::string& path) {
  if (net::is_namespace(path)) {
    Sandbox sandbox(path);
    for (const net::LinkInfo& link : sandbox.netlink_.links()) {
      if (link.kind == "vxlan" || link.kind == "veth") sandbox.netlink_.remove_link(link.name);
    }
  }
  net::remove_namespace(path);
}

void Sandbox::build(net::Netlink& node, const NetworkSettings& network) {
  const std::scoped_lock lock(sets_);
  const int bridge = netlink_.make_bridge(bridge_name, mac_of(network.gateway), network.mtu, "");
  netlink_.add_address(bridge, network.subnet.text_of_host(network.gateway));
  ensure_vxlan(node, netlink_,
               {network.device(), network.tunnel, network.mtu, {}, file_.descriptor()});
  if (netlink_.link(network.device()).value().master != bridge) peers_ = virtual_ips_ = Claims();
  plug_in(network.device());
}

int Sandbox::index_of(const std::string& link) {
  const std::optional<net::LinkInfo> found = netlink_.link(link);
  if (!found) throw sdk::Failure(SKEP_E_UNAVAILABLE, "the overlay's link " + link + " is gone");
  return found->index;
}

int Sandbox::plug_in(const std::string& link) {
  const int port = index_of(link);
  netlink_.make_port(port, index_of(bridge_name));
  netlink_.set_port_switch(port, IFLA_BRPORT_LEARNING, /*on=*/false);
  netlink_.set_port_switch(port, IFLA_BRPORT_UNICAST_FLOOD, /*on=*/false);
  netlink_.set_up(port);
  return port;
}

void Sandbox::join(const NetworkSettings& network, const sdk::ListedEndpoint& endpoint,
                   const sdk::JoinEndpoint& request) {
  const net::NamespaceFile netns(request.netns);
  net::Netlink inside(netns.descriptor());
  const std::string port = port_name(endpoint.endpoint);
  const std::optional<net::LinkInfo> before = inside.link(request.interface);
  if (!before || before->mac != endpoint.mac || !netlink_.link(port)) {
    netlink_.remove_link(port);  // left over from another namespace
    netlink_.make_veth({port, index_of(bridge_name), request.interface, endpoint.mac,
                        netns.descriptor(), network.mtu});
  }
  const int interface = inside.link(request.interface).value().index;
  inside.set_up(interface);
  inside.add_address(interface, endpoint.address);
  if (request.default_route)
    inside.add_default_route(interface, sdk::Ipv4Subnet::text_of(network.gateway));
  pin_to_port(netlink_, plug_in(port), endpoint.mac);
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

std::vector<std::string> Sandbox::check(const NetworkSettings& network,
                                        const std::string& endpoint) {
  std::vector<std::string> drift;
  for (const std::string& name :
       {std::string(bridge_name), network.device(), port_name(endpoint)}) {
    const std::optional<net::LinkInfo> link = netlink_.link(name);
    if (!link) {
      drift.push_back("link " + name + " is missing");
    } else if (!link->up) {
      drift.push_back("link " + name + " is down");
    } else if (link->master == 0 && name != bridge_name) {
      drift.push_back("link " + name + " is no port of the overlay's bridge");
    }
  }
  return drift;
}

int64_t Sandbox::apply_peers(const NetworkSettings& network, sdk::Apply<sdk::Peer> change) {
  for (sdk::Peer& peer : change.upsert) peer.mac = checked_mac(peer.mac);
  const std::scoped_lock lock(sets_);
  const int vxlan = index_of(network.device());
  return peers_.apply(
      change, [&] { return peer_entries(netlink_, vxlan); },
      [&](const sdk::Peer& peer) { add_peer(netlink_, vxlan, peer); },
      [&](const std::string& entry) { remove_peer_entry(netlink_, vxlan, entry); });
}

int64_t Sandbox::apply_virtual_ips(const sdk::Apply<sdk::NamedAddress>& change) {
  const std::scoped_lock lock(sets_);
  const int bridge = index_of(bridge_name);
  return virtual_ips_.apply(
      change, [&] { return single_addresses(netlink_, bridge); },
      [&](const sdk::NamedAddress& vip) { netlink_.add_address(bridge, vip.address); },
      [&](const std::string& address) { remove_single_address(netlink_, bridge, address); });
}

}  // namespace skep::net_vxlan
