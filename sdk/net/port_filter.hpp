// The programs that keep a task to its own MAC and address (docs/decisions/0059).
//
// They are classic BPF for a tc hook, and are attached as part of a LinkSpec (drift.hpp). A frame
// that passes goes on to the link's other filters, such as a balancer's. The programs have no
// state, so they hold without skepd, netfilter and eBPF.
//
// These functions only build programs. They throw sdk::Failure for a malformed address. [any
// thread]
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <linux/filter.h>

#include <string>
#include <vector>

namespace skep::net {

using FrameFilter = std::vector<sock_filter>;

// What one endpoint may send and receive.
struct PortRules {
  std::string mac;
  std::string address;  // with prefix
  bool router = false;  // the endpoint may use any address, but no other MAC
  // Set these two members if the gateway routes. The gateway then gets no packet for the subnet's
  // other hosts.
  std::string gateway = {};
  std::string gateway_mac = {};
  bool apart = false;  // it exchanges frames with that gateway only, and can't broadcast
  // The endpoint sends no IPv4 to that gateway or to a multicast group. Its peers' MACs must begin
  // like the gateway's.
  bool peers_only = false;
  // The gateway passes the endpoint's packets on. The endpoint may send no VXLAN, no IP options
  // except to a group, and no ICMP error about another endpoint's packet.
  bool forwarded = false;
};

// Passes IPv4 and ARP from the endpoint's MAC and address.
FrameFilter filter_from_task(const PortRules& rules);
// Passes ARP, and IPv4 from the endpoint's address. It is for the task's own interface, where a
// balancer would otherwise record a forged packet's flow before the port drops it.
FrameFilter filter_in_task(const PortRules& rules);
// Passes ARP, and IPv4 for the endpoint's address or a group. Without it, a task would accept
// packets for its addresses on other networks.
FrameFilter filter_to_task(const PortRules& rules);
// For a bridge with this address and prefix: passes ARP, and IPv4 from its subnet.
FrameFilter filter_from_subnet(const std::string& address);

}  // namespace skep::net
