// Grants the nodes the data path addresses that they claim (decision 0065).
//
// A worker is not trusted, so it doesn't get an address of another node. An address is a node's own
// if it has connected from there, or if it is a manager and says so. That beats any mere claim, and
// among those the first one stays. A node that is down keeps its addresses until it is removed; one
// that has left doesn't. A refused claim is granted as soon as the address is free.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/store/draft.hpp"

namespace skep::planner {

// Whether a new worker would be granted `claimed`, which isn't its own address. Walks all nodes.
// Errors: conflict, naming the node that has it.
Status data_path_is_free(const store::View& view, model::Ipv4 claimed);

}  // namespace skep::planner
