// Requests and node reports that change cluster volumes, and the request that claims a local
// volume.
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

// For `skep import`: records which machine has a slot's local volume, before the slot has run.
// Stores the claim's service, slot, volume and host name. That machine need not be a node yet.
// A restore also gives the node, and then replaces any earlier record. Errors: invalid, conflict.
Status claim_volume(store::Draft& draft, model::VolumeClaim claim);

// Changes the record of a volume by what a manager has seen (model::VolumeNews). Ignores news of a
// cluster volume or a tmpfs. Errors: invalid; not_found if the node is gone; conflict if the row is
// to go while a task uses the volume.
Status note_volume(store::Draft& draft, const model::VolumeNews& news);

}  // namespace skep::requests
