// How the shipped balancers let the node's firewall decide for a published port.
//
// A balancer tags a flow's first packet, and leaves it to the node's stack, as if it were for a
// server there. A chain that comes after all others of the input hook takes the tagged packets that
// have survived. Nothing can be forwarded from that hook, so the chain sends a copy to loopback, and
// the balancer begins the flow when it meets the copy there. Later packets never see the firewall.
//
// The tag is the packet's priority and not its mark, which other programs overwrite and route by.
// Each balancer has its own, because both have rules in the kernel during a swap.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>

namespace skep::net {

inline constexpr uint32_t kEbpfFirewallTag = 0x736b6665;
inline constexpr uint32_t kIpvsFirewallTag = 0x736b6669;

// The priority of that last chain, and its rules for a packet that has passed.
inline constexpr const char* kAfterFirewalls = "1000000";
inline constexpr const char* kHandBack = "dup to 127.0.0.1 device \"lo\"\ndrop\n";

}  // namespace skep::net
