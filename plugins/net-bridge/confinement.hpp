// The first of two filters that let a confined endpoint answer connections, but begin none.
//
// This one is on the endpoint's port, where the task can't change it. It passes only IPv4 and ARP
// from the endpoint's own MAC and address, and only to the node. So the MAC's prefix identifies a
// confined sender from here on. The second filter (firewall.hpp) drops what such a sender sends
// unless connection tracking knows it as a reply. One filter can't do both: a port's hook comes
// before connection tracking, and the node's hooks don't know the port.
//
// A sealed endpoint has this filter alone.
//
// Each port has an nftables table of its own, named after it. So no call touches another task's
// rules, and removal needs no saved state. Throws sdk::Failure. Thread-safe.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <mutex>
#include <string>

#include "sdk/net/nftables.hpp"
#include "sdk/net/veth_pairs.hpp"

namespace skep::net_bridge {

// The first two bytes of a confined endpoint's MAC (skep/network.h), as text and as a number.
inline constexpr const char* kConfinedMacPrefix = "02:43:";
inline constexpr int kConfinedMacBits = 0x0243;

class Confinement {
 public:
  // Creates or replaces the filter of the pair's port, in one transaction. The port must exist.
  void apply(const net::VethPair& pair, const std::string& bridge_mac);
  // Succeeds if the port has no filter.
  void remove(const std::string& port);
  // Reports a filter that isn't as this object's apply() left it.
  void compare(const net::VethPair& pair, net::Drift& drift);

 private:
  net::Nftables nftables_;
  std::mutex mutex_;
  std::map<std::string, std::string> applied_;  // by port, as the kernel lists it
};

}  // namespace skep::net_bridge
