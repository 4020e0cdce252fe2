// What clients and nodes ask of cluster volumes, and the request that claims a local one.
//
// A request only records what is wanted. The storage follows later, step by step, and the row shows
// how far it is (core/rules/volume_steps.hpp). On an error the draft is unchanged.
//
// The rules: docs/cluster-volumes.md
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/ids.hpp"
#include "core/base/result.hpp"
#include "core/store/draft.hpp"

namespace skep::requests {

// Returns the volume's id. Creating a volume again with the same spec changes nothing. Errors:
// invalid; not_found, also for the driver; conflict for a name, a version or a volume in use.
Result<model::VolumeId> change_volume(store::Draft& draft, const model::VolumeChange& change,
                                      model::IdSource& ids, model::WallTime now);

// Applies the result of a step. A report that is late, or not that node's to make, is ignored.
void report_volume(store::Draft& draft, model::NodeId node, const model::VolumeReport& report,
                   model::WallTime now);

// Records where a slot's local volume is before the slot has run, as an import needs it.
// Stores the claim's service, slot, volume and host name. That machine need not be a node yet.
// Errors: invalid, conflict.
Status claim_volume(store::Draft& draft, model::VolumeClaim claim);

}  // namespace skep::requests
