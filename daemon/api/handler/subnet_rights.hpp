// Decides whether a user may choose the subnets of a new network.
//
// A subnet hides the real machines that have its addresses: a bridge's subnet hides them from the
// node, and an overlay's from its tasks. A container with the registry's address would get the
// registry's requests. So the role `deploy` may choose only subnets that are inside the
// administrator's pools and overlap no node's routes. Pure; any thread.
//
// The rules: docs/access.md#roles
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/principal.hpp"
#include "core/store/view.hpp"

namespace skep::api {

// What a chosen subnet is compared with.
struct SubnetBounds {
  std::vector<model::Cidr> pools;
  std::vector<model::Cidr> routes;
};

// The cluster's pools and `bridge_pools`, and the routes of all nodes. It walks the nodes.
SubnetBounds overlay_bounds(const store::View& store, std::vector<model::Cidr> bridge_pools);

// Returns a warning for an administrator whose subnet overlaps a route, or else an empty text.
// Errors: invalid; denied.
Result<std::string> check_chosen_subnets(const model::Principal& principal,
                                         const model::NetworkSpec& spec,
                                         const SubnetBounds& bounds);

}  // namespace skep::api
