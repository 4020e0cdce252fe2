// The sockets and the routes of the calling thread's network namespace, read from /proc.
//
// /proc is used because every kernel has it; sock_diag needs modules that may be missing.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::agent {

// The subset of `ports` on which a socket accepts remote clients; loopback sockets don't count.
// Blocks for milliseconds. Errors: internal if /proc can't be read.
Result<std::set<model::Port>> listening_ports(const std::set<model::Port>& ports);

// All TCP ports that have a listener. Blocks and fails in the same way.
struct Listeners {
  std::set<uint16_t> open;      // to remote clients
  std::set<uint16_t> loopback;  // at a loopback address
};
Result<Listeners> tcp_listeners();

// Whether a closed TCP socket has data or a FIN that its peer hasn't acknowledged. Sockets on
// loopback don't count, nor those whose peer has been silent for some seconds. Blocks for
// milliseconds. Errors: internal if /proc can't be read.
Result<bool> has_unsent_data();

// Returns `address` if it is local, or else the source address of the route to it. Behind 1:1 NAT
// this maps the public address to the private one. Unset without a route. Sends nothing, and
// doesn't block.
model::Ipv4 local_address_for(model::Ipv4 address);

// The first 512 IPv4 routes of the main table, sorted, without the default route. None when /proc
// can't be read. Doesn't block.
std::vector<model::Cidr> machine_routes();

}  // namespace skep::agent
