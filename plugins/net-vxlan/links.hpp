// The netlink requests that only overlays need: VXLAN devices, static entries, lists of addresses.
//
// Adding what is there replaces it, and removing what is gone is success. Links are named by their
// index. Every function throws sdk::Failure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>
#include <string>

#include "sdk/net/netlink.hpp"
#include "skep/cpp/network.hpp"

namespace skep::net_vxlan {

struct VxlanRequest {
  std::string name;
  sdk::Tunnel tunnel;  // id 0: the sender of each packet chooses id and node
  uint32_t mtu = 0;
  net::LinkGroup group;
  int netns = -1;  // where the device goes (a descriptor, borrowed); -1: it stays on the node
};

// Creates the device through `node`, where its UDP socket stays. `home` is where the device is.
// Keeps one that is as asked, and replaces any other. Gives its index; it is up.
int ensure_vxlan(net::Netlink& node, net::Netlink& home, const VxlanRequest& request);

// The MTU of the link that has this address. UNAVAILABLE when none has.
uint32_t mtu_at(net::Netlink& netlink, const std::string& address);

// The /32 addresses of a link, without the prefix.
std::set<std::string> single_addresses(net::Netlink& netlink, int link);
void remove_single_address(net::Netlink& netlink, int link, const std::string& address);

// The bridge sends frames for `mac` to this port and no other.
void pin_to_port(net::Netlink& netlink, int port, const std::string& mac);
// The VXLAN answers ARP for the peer, and tunnels its frames to its node.
void add_peer(net::Netlink& netlink, int vxlan, const sdk::Peer& peer);
// The addresses and MACs for which the VXLAN has entries.
std::set<std::string> peer_entries(net::Netlink& netlink, int vxlan);
void remove_peer_entry(net::Netlink& netlink, int vxlan, const std::string& address_or_mac);

}  // namespace skep::net_vxlan
