// Manages static entries in the kernel's neighbour (ARP) and forwarding (FDB) tables.
//
// No packet can change them. Adding an existing entry replaces it, and removing a missing one
// succeeds. Every function throws sdk::Failure. Thread-safe.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <linux/neighbour.h>

#include <set>
#include <string>

#include "sdk/net/netlink.hpp"

namespace skep::net {

struct StaticEntry {
  int link = 0;  // index
  std::string address = {};
  std::string mac = {};
  unsigned table = 0;  // NTF_MASTER: the bridge's; NTF_SELF: a VXLAN's; 0: the neighbours

  auto operator<=>(const StaticEntry&) const = default;
};

void add_entry(Netlink& netlink, const StaticEntry& entry);
void remove_entry(Netlink& netlink, const StaticEntry& entry);
// Lists the permanent IPv4 neighbours and the bridges' static FDB entries. MACs are in lower case.
std::set<StaticEntry> static_entries(Netlink& netlink);

}  // namespace skep::net
