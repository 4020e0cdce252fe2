// The nftables table of net-bridge. Outbound, packets from our subnets are masqueraded to the
// node's address unless they leave by their own bridge. Inbound, the bridges are closed except for
// replies and published ports. If forwarding was off before the driver started, it forwards nothing
// else but Docker's (forwarding.hpp). A confined endpoint may only reply, both to the node and
// through it. It is known by its MAC's prefix, which its port's filter enforces.
//
// Each plugin of this driver has one table. It is replaced as a whole in one transaction whenever
// the set of networks changes; other tables are left to host_firewalls.hpp. Existing flows are
// unaffected, because the kernel's connection table remembers their translation. Throws
// sdk::Failure. Only dump() and settle_disputes() may run concurrently with other calls.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "forwarding.hpp"
#include "sdk/net/nftables.hpp"

namespace skep::net_bridge {

// The names of internal networks' bridges begin with this. Their rules name only the prefix, so
// they also apply while a restarted driver hasn't restored those networks yet.
inline constexpr const char* kInternalBridgePrefix = "ski";

// The first two bytes of a confined endpoint's MAC (skep/network.h), as text and as a number.
inline constexpr const char* kConfinedMacPrefix = "02:43:";
inline constexpr int kConfinedMacBits = 0x0243;

class Firewall {
 public:
  struct Rule {
    std::string subnet;
    std::string bridge;
  };

  // Works in the calling thread's namespace. `table` is the table's name and must be an nftables
  // identifier.
  Firewall(std::string table, Forwarding forwarding);

  // Writes the table for exactly these networks, or removes it if there are none. Also switches
  // forwarding: on after the rules are in place, off before they are removed.
  void apply(const std::vector<Rule>& rules);
  // The kernel's listing of the table, without the elements of its sets. Empty if there is no
  // table.
  std::string dump();
  // Whether the kernel's table is as apply() left it.
  bool intact() { return dump() == applied_; }
  // Ends the flows of containers that occupy a port which the node needs (source_ports.hpp). Call
  // it every few seconds.
  void settle_disputes();
  // "table ip NAME".
  const std::string& table() const { return table_; }

 private:
  const std::string table_;
  Forwarding forwarding_;
  net::Nftables nftables_;
  std::string applied_;  // as the kernel lists it
};

}  // namespace skep::net_bridge
