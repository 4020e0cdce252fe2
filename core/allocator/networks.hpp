// Allocates a subnet, a gateway and a VXLAN id for a new network.
//
// Each call scans the network and node rows to find what is in use. A subnet never overlaps another
// network's or contains a node's address, and it avoids the nodes' routes. The exception is a route
// that covers a whole pool, such as 10.0.0.0/8 through a VPN. That route is ignored if no other
// pool has a subnet left; otherwise the cluster could not create any network.
//
// A network of the scope swarm has no VXLAN id. It may be the nodes' own LAN, so a subnet that the
// user chose for it only has to avoid other networks.
//
// The rules: docs/reference/semantics.md#subnets
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/allocator/number_pool.hpp"
#include "core/base/result.hpp"
#include "core/store/draft.hpp"

namespace skep::allocator {

inline constexpr uint32_t kVxlanIdMin = 4097;  // above the VLAN ids, as with Docker
inline constexpr uint32_t kVxlanIdMax = (1 << 24) - 1;

// Fills in the subnet, gateway and VXLAN id of `network`, whose spec must be valid. Records in
// `draft` where the next allocation continues, but leaves storing the network to the caller. Errors
// leave `draft` unchanged: invalid (a requested subnet or VXLAN id is in use), exhausted.
Status allocate_network(store::Draft& draft, model::Network& network);

// Like allocate_network(), but for the ingress network of a new cluster, and never fails. If every
// candidate subnet overlaps a node's route, the first subnet is used anyway. The overlap is
// harmless, because no node configures the ingress subnet.
void allocate_ingress(store::Draft& draft, model::Network& ingress);

// All of the network's addresses that tasks and virtual IPs may use.
NumberPool host_addresses(const model::Network& network);

// Returns the next address to allocate, with its prefix length: the first free address after `last`
// in the first subnet that isn't full. Requires: `free` is a non-empty subset of host_addresses().
model::Cidr next_host(const model::Network& network, const NumberPool& free, model::Ipv4 last);

// Checks that the fixed IP addresses and MACs that `spec` asks for are available to the service. If
// a task or container just happens to use such an address, the check passes, and the service's task
// waits until the address is free. Requires: the spec's networks are resolved and exist. Errors:
// invalid; conflict if the address belongs to a node or another service.
Status check_fixed_addresses(const store::View& view, const model::ServiceSpec& spec);

// The cluster's ingress network; null if it was removed.
store::Row<model::Network> ingress_network(const store::View& view);

}  // namespace skep::allocator
