// Decides whether each node gets the data path address that it asks for
// (docs/internals/networks.md#tunnels).
//
// Workers aren't trusted, so a worker must not get another node's address. A node *owns* an address
// if it has connected from there, or if it is a manager and reports it. An owner always wins; among
// other nodes, the first to ask keeps the address. A node that is down keeps its addresses until it
// is removed; one that has left loses them. A refused node gets the address as soon as it is free.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/store/draft.hpp"

namespace skep::planner {

// Checks that no node has the data path address `claimed`. Used when a joining worker asks for an
// address other than the one it connects from. Reads all nodes. Errors: conflict, naming the node.
Status data_path_is_free(const store::View& view, model::Ipv4 claimed);

}  // namespace skep::planner
