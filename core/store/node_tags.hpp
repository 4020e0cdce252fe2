// The tags (tags.hpp) by which the leader checks the names that a node claims, without a scan.
//
// Case doesn't matter in any of them. core/planner/node_claims.hpp has the rules. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

#include "core/model/ids.hpp"

namespace skep::store {

// What is appended to the host name of a new node if another node has that name: "-" and the start
// of its id.
std::string hostname_suffix(model::NodeId id);
// Nodes whose host name is `hostname` with their suffix.
std::string suffixed_tag(std::string_view hostname);
// Services with a constraint that compares node.hostname with this name.
std::string constrained_host_tag(std::string_view hostname);
// Nodes that a storage system may know by this name: it is their address, or one of their drivers
// reports it.
std::string storage_name_tag(std::string_view name);

}  // namespace skep::store
