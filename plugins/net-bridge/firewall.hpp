// The nftables table of net-bridge. Outbound, packets from our subnets are masqueraded to the
// node's address unless they leave by their own bridge. Inbound, the bridges are closed except for
// replies and published ports. If forwarding was off before the driver started, it forwards nothing
// else but Docker's traffic (class Forwarding). A confined endpoint may only reply, both to the
// node and through it. It is known by its MAC's prefix, which its port's filter enforces.
//
// Each plugin of this driver has one table. It is replaced as a whole in one transaction whenever
// the set of networks changes; other tables are left to host_firewalls.hpp. Existing flows are
// unaffected, because the kernel's connection table remembers their translation. Throws
// sdk::Failure. Only dump() and settle_disputes() may run concurrently with other calls.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "sdk/net/nftables.hpp"

namespace skep::net_bridge {

inline constexpr const char* kForwardingSwitch = "ipv4/ip_forward";

// The kernel's switch for IPv4 forwarding, and whether this driver turned it on.
//
// Containers need forwarding, but the switch applies to every interface. If the driver turns it on,
// it owns it: the firewall then forwards only containers' traffic, and the switch is turned off
// with the last network. Ownership is a file in the run folder. Like the switch itself, it survives
// a restart of the driver and a flushed rule set, but not a reboot.
//
// Throws sdk::Failure. Only enabled() may run concurrently with other calls.
class Forwarding {
 public:
  explicit Forwarding(const std::string& run_dir) : marker_(run_dir + "/owns-forwarding") {}

  // Whether forwarding is on in the calling thread's namespace.
  static bool enabled();
  // Takes ownership if forwarding is off. Returns whether the driver owns the switch.
  bool claim();
  // Takes ownership whether forwarding is on or off.
  void adopt();
  // Turns forwarding on if the driver owns the switch.
  void enable();
  // Turns forwarding off if the driver owns the switch, and gives up ownership.
  void release();

 private:
  bool owned() const;

  const std::string marker_;
};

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
  // Ends the flows of containers that occupy a port which the node needs (see kSourcePortChains).
  // Call it every few seconds.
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
