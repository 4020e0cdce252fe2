// Works out what would stay down until a person acts, if one node died now. Pure; any thread.
//
// A service that still has a running task on another node counts as up. The others need a leader, their data, and room.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>
#include <string>

#include "core/store/view.hpp"

namespace skep::survival {

// The names of what would stay down, by the reason, which ends with what would change that.
using Losses = std::map<std::string, std::set<std::string>>;

// Reads the tasks of the node's services, and those of the nodes that would take them.
// Adds to `assumed` the bound paths that what moves would need on another node, and that no deploy has looked for.
Losses losses_of(const store::View& view, const model::Node& node, model::WallTime now,
                 std::set<std::string>& assumed);

}  // namespace skep::survival
