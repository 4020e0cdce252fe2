// The way out: packets of our subnets that leave by another link than their bridge take the node's
// address. Inbound, the bridges are closed except for replies and published ports. A node that
// didn't forward before the driver came forwards no other traffic either (forwarding.hpp).
//
// One table for each plugin of this driver, replaced as a whole in one transaction whenever the set
// of networks changes; nothing else in the rule set is touched. Existing flows do not notice,
// because the kernel's connection table remembers their translation. Throws sdk::Failure.
// Only dump() may run concurrently with other calls.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "forwarding.hpp"
#include "sdk/net/nftables.hpp"

namespace skep::net_bridge {

class Firewall {
 public:
  struct Rule {
    std::string subnet;
    std::string bridge;
  };

  // Works in the calling thread's namespace. `table` is the table's name and must be an nftables
  // identifier.
  Firewall(std::string table, Forwarding forwarding);

  // Makes the table hold exactly these; without any, the table goes.
  // Also switches forwarding: on after the rules are in place, off before they are removed.
  void apply(const std::vector<Rule>& rules);
  // The table as the kernel has it; empty when there is none.
  std::string dump();
  // Whether the kernel's table is as apply() left it.
  bool intact() { return dump() == applied_; }
  // "table ip NAME".
  const std::string& table() const { return table_; }

 private:
  const std::string table_;
  Forwarding forwarding_;
  net::Nftables nftables_;
  std::string applied_;  // as the kernel lists it
};

}  // namespace skep::net_bridge
