// Network requests, and the network-related part of service requests.
//
// A network gets its subnet and its VXLAN id in the request that creates it, so every stored
// network is usable. As in requests.hpp, a request that fails leaves the draft as it was.
//
// The rules: docs/reference/semantics.md#subnets
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/ids.hpp"
#include "core/base/result.hpp"
#include "core/store/draft.hpp"

namespace skep::requests {

enum class NetworkRole : uint8_t { overlay, ingress };

// If the new cluster spec `spec` omits encryption settings, copies them from the current spec.
// Requires: the cluster exists. Errors: precondition if `spec` turns encryption on and some node
// can't encrypt.
Status settle_encryption(const store::View& view, model::ClusterSpec& spec);

// Adds a network to the draft. Errors: invalid (a bad spec, or a subnet that overlaps a network or
// a node's route), denied (a predefined name), conflict (the name is taken; a second ingress
// network), not_found (no node has the driver), exhausted (the pools are used up).
Result<model::NetworkId> create_network(store::Draft& draft, model::NetworkSpec spec,
                                        model::IdSource& ids,
                                        NetworkRole role = NetworkRole::overlay);

// Removes a network. Tasks that are being stopped don't prevent that, so they may be left with an
// address in a network that is gone. Errors: not_found; conflict if the network is used by a
// service, a standalone container or a task that hasn't been told to stop, or if a service
// publishes a port through it.
Status remove_network(store::Draft& draft, model::NetworkId id);

// Replaces the node's list of standalone containers on overlays. A container that is already listed
// keeps its id, and its address unless it asks for another. A container on a network that is gone
// or not attachable is left out, so that it can't block the others. Errors: not_found; precondition
// (the node is down); invalid and too_large (the limits in rules/networks.hpp).
Status set_overlay_endpoints(store::Draft& draft, model::NodeId id,
                             std::vector<model::OverlayEndpoint> overlay_endpoints,
                             model::IdSource& ids);

// Completes each network attachment in `task`: replaces the network's name or id prefix with the
// full id, copies `internal` from the network, and sets `address` from the attachment's option for
// a fixed address. Errors: not_found; denied for the network "none"; invalid for the ingress
// network, an ambiguous prefix, or a network given twice.
Status resolve_networks(const store::View& view, model::TaskSpec& task);

}  // namespace skep::requests
