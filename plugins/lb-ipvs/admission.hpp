// Limits on what new flows may cost, for published ports and virtual IPs alike.
//
// IPVS has no limit of its own: it keeps every SYN for a minute and every datagram's flow for two,
// in one hash table for the whole machine. So the chain `admit` stands before it. A TCP flow takes
// a place in the set `half_open` until its handshake is complete, for 10 s at most. New UDP flows
// are limited by rate. Beyond these limits each sender still gets a small share, so that one
// sender can't lock out the others. Packets of known flows always pass (decisions/0061).
//
// Each scope has its own sets. An overlay also has its own namespace, and so its own count of
// conntrack entries. A full conntrack table never evicts an established connection.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "rules.hpp"
#include "skep/cpp/lb.hpp"

namespace skep::lb_ipvs {

// The rules, for a table of the family ip. Send every request of a balanced flow to `admit`, which
// gives a final verdict.
std::string admission_rules();

// The usage of the set `half_open`, of IPVS and of conntrack in the calling thread's namespace,
// where `rules` are installed. Each name begins with `owner`. Throws sdk::Failure.
std::vector<sdk::LbTableStats> admission_stats(Rules& rules, int64_t ipvs_flows,
                                               const std::string& owner);

}  // namespace skep::lb_ipvs
