// Decides when the leader gives up on a node whose disk hangs.
//
// Such a node keeps its lease, because its tasks may be healthy. But it may be unable to stop them
// or to unmount their volumes, so a drain would never end. A drained node therefore loses its lease,
// and its volumes are fenced like those of any node that is down.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/objects.hpp"

namespace skep::dispatcher {

// After one operation has hung for this long, a node sets NodeDescription::disk_is_dead.
inline constexpr std::chrono::seconds kDiskDeadAfter{30};

// Whether the node, which describes itself as `latest`, must get no session and no lease.
inline bool is_given_up(const model::Node& node, const model::NodeDescription& latest) {
  return node.spec.availability == model::NodeAvailability::drain && latest.disk_is_dead;
}

}  // namespace skep::dispatcher
