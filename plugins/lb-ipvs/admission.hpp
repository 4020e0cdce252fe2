// Protects IPVS from floods by limiting new flows, for published ports and virtual IPs alike.
//
// IPVS has no limit of its own: it keeps every SYN for a minute and every UDP flow for two, in one
// hash table for the whole machine. So packets first pass the nftables chain `admit`. A TCP flow
// occupies an entry of the bounded set `half_open` until its handshake completes, for 10 s at most.
// New UDP flows are rate-limited. Beyond these limits each sender still gets a small quota, so that
// one sender can't lock out the others. Packets of known flows always pass
// (docs/internals/networks.md#floods).
//
// Ingress and each overlay have their own sets. An overlay also has its own namespace, and so its
// own count of conntrack entries. A full conntrack table never evicts an established connection.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "rules.hpp"
#include "skep/cpp/lb.hpp"

namespace skep::lb_ipvs {

// Returns the nftables rules that limit new flows, for a table of the family ip. The table must
// send every client packet of a balanced flow to the chain `admit`, which accepts or drops it.
std::string admission_rules();

// Returns usage statistics for three tables: the nftables set `half_open`, IPVS's flow table and
// the conntrack table. Each result's name begins with `owner`. Call it in the network namespace
// where `rules` are installed. Throws sdk::Failure.
std::vector<sdk::LbTableStats> admission_stats(Rules& rules, int64_t ipvs_flows,
                                               const std::string& owner);

}  // namespace skep::lb_ipvs
