// Which volumes without a container the cluster still needs, so that a prune leaves them.
//
// A node knows only its containers. A stopped service has none, and neither has the newest copy of a database
// on a node that has come back. So a prune takes a task's data only if the managers know it, and know that it
// is unused or outdated. `volume rm` names its volume, and doesn't ask. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <string>

#include "core/data/marks.hpp"
#include "core/store/view.hpp"

namespace skep::data {

enum class Need : uint8_t {
  used,  // a service, a standby or a move has it
  // No service will mount it, but it may have files that no other copy has. Only a person can tell.
  last_copy,
};

using Marks = std::map<std::string, Mark>;  // by the volume's name
using Needs = std::map<std::string, Need>;

// Those of the node's `volumes` that must stay. Reads all services once.
Needs needed_volumes(const store::View& view, model::NodeId node, const Marks& volumes);

}  // namespace skep::data
