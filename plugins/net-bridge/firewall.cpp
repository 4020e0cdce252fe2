// libnftables in its text form.
// SPDX-License-Identifier: Apache-2.0
#include "firewall.hpp"

#include <utility>

namespace skep::net_bridge {

Firewall::Firewall(std::string table) : table_("table ip " + std::move(table)) {}

void Firewall::apply(const std::vector<Rule>& rules) {
  // Adding before deleting makes the deletion succeed whether or not the table was there.
  std::string commands = "add " + table_ + "\ndelete " + table_ + "\n";
  if (!rules.empty()) {
    commands += table_ +
                " {\n chain postrouting {\n"
                "  type nat hook postrouting priority 100; policy accept;\n";
    for (const Rule& rule : rules) {
      commands += "  ip saddr " + rule.subnet + " oifname != \"" + rule.bridge + "\" masquerade\n";
    }
    commands += " }\n}\n";
  }
  nftables_.run(commands);
  applied_ = dump();
}

std::string Firewall::dump() {
  return nftables_.list(table_);
}

}  // namespace skep::net_bridge
