// What a new network gets: a subnet, a gateway and a VXLAN id.
//
// What is taken is read from the rows on each call, which costs the networks and the nodes. A
// subnet never overlaps another network's or holds a node's address, and it avoids the nodes'
// routes. The exception is a route that covers a whole pool, such as 10.0.0.0/8 through a VPN: if
// no other pool has a subnet left it is ignored, or that cluster could create no network at all.
//
// The rules: docs/semantics.md#subnets
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/allocator/number_pool.hpp"
#include "core/model/result.hpp"
#include "core/store/draft.hpp"

namespace skep::allocator {

inline constexpr uint32_t kVxlanIdMin = 4097;  // above the VLAN ids, as with Docker
inline constexpr uint32_t kVxlanIdMax = (1 << 24) - 1;

// Fills in `network` from its valid spec and moves the cluster's cursors; the caller puts the row.
// Errors, with the draft unchanged: invalid (the subnet asked for is in use), exhausted.
Status allocate_network(store::Draft& draft, model::Network& network);

// The same for the ingress network of a new cluster. It can't fail: no node configures this subnet,
// so if all clash with a route, the first one will do.
void allocate_ingress(store::Draft& draft, model::Network& ingress);

// All addresses that the network has for tasks and virtual IPs.
NumberPool host_addresses(const model::Network& network);

}  // namespace skep::allocator
