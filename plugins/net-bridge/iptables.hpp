// Opens the FORWARD chain of iptables, which Docker and ufw close, for the traffic of skep's links.
//
// The rules are in a chain of their own. The jump to it stands behind all rules of other programs
// and just before their default: the policy, or a rule that refuses everything. So a `ufw route
// deny` still applies, and Docker's containers stay as closed as Docker made them. INPUT is opened
// in the same way, but only for what skep itself has decrypted, and for the IPv6 clients of
// published ports.
//
// Only the machine's own iptables programs write the rules. A rule that libnftables adds to their
// table can make that table unreadable for them, and the legacy tables have no other interface.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

namespace skep::net_bridge {

// The input for `iptables-restore --noflush` that opens the table for `links`, or removes `chain`
// if there are none. Empty if nothing has to change. `listing` is the output of `iptables -S`. A
// link's name that ends in + is a prefix. `chain` must begin with "skep_". No I/O.
std::string iptables_changes(const std::string& listing, const std::string& chain,
                             const std::vector<std::string>& links);

// The same for ip6tables. Containers have no IPv6, so `links` only says whether the node has any
// network.
std::string ip6tables_changes(const std::string& listing, const std::string& chain,
                              const std::vector<std::string>& links);

// Runs `program`, which is looked up in PATH, with one `option`, and returns its output. Blocks,
// and waits 2 s at most for the lock of the legacy tables. Throws sdk::Failure. Thread-safe.
std::string run_iptables(const std::string& program, const char* option, const std::string& input);

}  // namespace skep::net_bridge
