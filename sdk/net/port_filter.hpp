// Anti-spoofing filters that restrict a task to its own MAC and IP address
// (docs/internals/networks.md#filters-against-spoofing).
//
// They are classic BPF programs for a tc hook, and are attached as part of a LinkSpec (drift.hpp).
// A frame that passes goes on to the interface's other filters, such as a balancer's. The programs
// have no state, so they work without skepd, netfilter and eBPF.
//
// These functions only build programs, and throw sdk::Failure for a bad address. [any-thread]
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
  // Set `gateway` and `gateway_mac` if the network's gateway routes packets. The filter then keeps
  // the endpoint from using the gateway as a detour to other addresses of its own subnet.
  std::string gateway = {};
  std::string gateway_mac = {};
  bool apart = false;  // it exchanges frames with that gateway only, and can't broadcast
  // If set, the endpoint may send IPv4 only to other endpoints, not to the gateway or by multicast.
  // The filter recognizes endpoints by MAC, so every endpoint's MAC must begin with the same two
  // bytes as `gateway_mac`.
  bool peers_only = false;
  // Set this if the gateway forwards the endpoint's packets. The filter then drops three more kinds
  // of packet from the endpoint: VXLAN, non-multicast packets with IP options, and ICMP errors
  // about another endpoint's packet.
  bool forwarded = false;
  // Addresses to which the endpoint may send nothing but DNS queries. Requires: `forwarded`.
  std::vector<std::string> dns_only = {};
};

// The filter for frames that a task sends: passes IPv4 and ARP from its own MAC and address.
FrameFilter filter_from_task(const PortRules& rules);
// The filter on the interface inside the task's container: passes ARP, and IPv4 from the task's
// address. The filter on the bridge port also drops packets with a forged source, but that alone
// would be too late: a load balancer attached to the container's interface would already have
// recorded them as connections.
FrameFilter filter_in_task(const PortRules& rules);
// The filter for frames sent to a task: passes ARP, and IPv4 to its address or by multicast or
// broadcast. Without it, a task would accept packets for its addresses on other networks.
FrameFilter filter_to_task(const PortRules& rules);
// Builds the filter for a bridge whose own address and prefix are `address`. It passes only ARP,
// and IPv4 packets from the other addresses of that subnet.
FrameFilter filter_from_subnet(const std::string& address);

}  // namespace skep::net
