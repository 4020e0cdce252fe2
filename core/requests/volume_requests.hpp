// Requests and node reports that change cluster volumes.
//
// A request only records the desired state. Nodes make the driver calls later, and the volume's row
// shows their progress (core/rules/volume_steps.hpp). On an error the draft is unchanged.
//
// The rules: docs/reference/cluster-volumes.md
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/ids.hpp"
#include "core/base/result.hpp"
#include "core/store/draft.hpp"

namespace skep::requests {

// Creates, changes or removes a cluster volume, as `change` asks, and returns the volume's id.
// Creating a volume again with the same spec changes nothing. Errors: invalid; not_found (volume or
// driver); conflict (name taken, stale version, or volume in use).
Result<model::VolumeId> change_volume(store::Draft& draft, const model::VolumeChange& change,
                                      model::IdSource& ids, model::WallTime now);

// Applies the result of a node's volume operation. Ignores a stale report, or one from a wrong
// node, except that it undoes a manager's late call (StepOutcome::has_called). Errors: conflict if
// the node is about to make a call that isn't due.
Status report_volume(store::Draft& draft, model::NodeId node, const model::VolumeReport& report,
                     model::WallTime now);

}  // namespace skep::requests
