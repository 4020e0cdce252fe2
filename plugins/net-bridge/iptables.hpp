// Opens the FORWARD chain of iptables, which Docker and ufw close, for skep's network interfaces.
//
// Our rules are in a chain of their own. The jump to it comes after all rules of other programs and
// just before their default: the policy, or a rule that refuses everything. So a `ufw route deny`
// still applies, and Docker's containers stay as closed as Docker made them. INPUT is opened in the
// same way, but only for packets that skep's WireGuard has decrypted, and for the IPv6 clients of
// published ports that don't heed the firewall.
//
// The rules are written by running the machine's own iptables programs. A rule added through
// libnftables can make the table unreadable for them, and the legacy tables have no other API.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

namespace skep::net_bridge {

// Builds the input for `iptables-restore --noflush` that makes `chain` accept the traffic of the
// interfaces `links`, or removes `chain` if `links` is empty. Returns "" if nothing has to change.
// `listing` is the output of `iptables -S`. An interface name that ends in + is a prefix. `chain`
// must begin with "skep_". No I/O.
std::string iptables_changes(const std::string& listing, const std::string& chain,
                             const std::vector<std::string>& links);

// Like iptables_changes(), for ip6tables. Containers have no IPv6, so it only matters whether
// `links` is empty, which means that the node has no networks.
std::string ip6tables_changes(const std::string& listing, const std::string& chain,
                              const std::vector<std::string>& links);

// Runs `program`, which is looked up in PATH, with one `option`, and returns its output. Blocks,
// and waits 2 s at most for the lock of the legacy tables. Throws sdk::Failure. Thread-safe.
std::string run_iptables(const std::string& program, const char* option, const std::string& input);

}  // namespace skep::net_bridge
