// Allocates a subnet, a gateway and a VXLAN id for a new network.
//
// Each call scans the network and node rows to find what is in use. A subnet never overlaps another
// network's or contains a node's address, and it avoids the nodes' routes. The exception is a route
// that covers a whole pool, such as 10.0.0.0/8 through a VPN. That route is ignored if no other
// pool has a subnet left; otherwise the cluster could not create any network.
//
// The rules: docs/semantics.md#subnets
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/allocator/number_pool.hpp"
#include "core/base/result.hpp"
#include "core/store/draft.hpp"

namespace skep::allocator {

inline constexpr uint32_t kVxlanIdMin = 4097;  // above the VLAN ids, as with Docker
inline constexpr uint32_t kVxlanIdMax = (1 << 24) - 1;

// Fills in `network` from its valid spec and advances the cluster's cursors; the caller puts the
// row. Errors leave the draft unchanged: invalid (a requested subnet or VXLAN id is in use),
// exhausted.
Status allocate_network(store::Draft& draft, model::Network& network);

// The same for the ingress network of a new cluster. It can't fail: no node configures this subnet,
// so if every subnet overlaps a route, the first one is used.
void allocate_ingress(store::Draft& draft, model::Network& ingress);

// All of the network's addresses that tasks and virtual IPs may use.
NumberPool host_addresses(const model::Network& network);

// The next address to allocate, with its subnet's prefix length. It comes from the first subnet
// that has a free one, and within it follows `last`. Requires: `free` is a part of
// host_addresses(), and not empty.
model::Cidr next_host(const model::Network& network, const NumberPool& free, model::Ipv4 last);

// The cluster's ingress network; null if it was removed.
store::Row<model::Network> ingress_network(const store::View& view);

}  // namespace skep::allocator
