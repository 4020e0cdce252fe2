// Keeps containers from taking over a port of the node by using its number as their source port.
//
// Conntrack would take a client's request to such a port for a reply, and hand it to the container.
// So containers get only numbers from 32768 on, and a few low ones for NFS. Ports are published
// there too, so the rules learn which of those numbers the node needs. They ask the kernel's
// sockets:
//
//   in_use    a new flow from such a number gets another one. A server of the node has it.
//   claimed   a published UDP port. A flow that has its number is disputed.
//
// No lookup finds a published TCP port. A TCP flow is disputed when a SYN comes as its reply. All
// packets of a disputed flow are dropped, and end_disputed_flows() removes the flow, so that the
// client's next packet gets through.
//
// The functions that return rules only build text for Firewall's table. [any thread]
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

namespace skep::net_bridge {

// The name of the set that has an element for some seconds after each packet of a disputed flow.
inline constexpr const char* kDisputesSet = "disputes";

// Sets and chains. `subnets` is a set of the bridges' subnets, as text. The table must also jump to
// these:
//   note_servers     for UDP in prerouting, before conntrack
//   check_masquerade in forward, for flows with source NAT only
//   to_node_address  in place of `masquerade`
std::string source_port_rules(const std::string& subnets);

// Removes the disputed flows from the connection table of the calling thread's namespace. The next
// packet of each side then begins a flow of its own. Walks the whole table. Throws sdk::Failure.
void end_disputed_flows();

}  // namespace skep::net_bridge
