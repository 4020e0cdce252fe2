// The nftables rules for virtual IPs. They are in the overlay's own network namespace, where the
// virtual IPs are assigned to the bridge.
//
// A request to a virtual IP arrives at the bridge, where IPVS rewrites its destination to a
// backend. The source is unchanged, so the reply is an ordinary frame to the client. A bridge rule
// hands such frames to the IP stack, where IPVS restores the virtual IP. That needs neither an
// overlay address for the node nor br_netfilter, which would change every bridge of the machine.
//
// The client's port is translated to one below the ephemeral range. That distinguishes replies from
// most other frames, and a balanced flow from a direct one with the same port. A frame mistaken for
// a reply is routed instead of bridged, and still arrives.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "rules.hpp"
#include "skep/cpp/lb.hpp"

namespace skep::lb_ipvs {

// The nftables tables that make an overlay's virtual IPs work. They are for the overlay's own
// network namespace, which `ingress_tunnel` describes. Throws sdk::Failure.
Tables overlay_tables(const sdk::IngressTunnel& ingress_tunnel);

// Returns the address ranges, as CIDRs, that a task reaches through this endpoint. There may be
// several, because an overlay may have several subnets. The result is empty if the task is gone.
// Throws sdk::Failure.
std::set<std::string> ranges_behind(const sdk::LbEndpoint& endpoint);

}  // namespace skep::lb_ipvs
