// Volume leases, which reserve volumes for a backup, a restore or a move.
//
// This module stops the tasks of a lease's volumes, and the scheduler keeps their successors
// waiting. A move ends its lease and points the claims at the new node in one transaction. So a
// move that fails or expires leaves the old copy as the volume.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/ids.hpp"
#include "core/base/result.hpp"
#include "core/store/draft.hpp"

namespace skep::planner {

// How long a volume lease lasts after each request. It outlasts an election.
inline constexpr model::Nanoseconds kVolumeLeaseDuration = std::chrono::seconds(30);

// Creates `lease`, or renews it if it has an id. Without a node it must name one cluster volume,
// and gets a node that can attach that volume. Errors: invalid; not_found, also once it has
// expired; conflict with another volume lease, or if it writes beside a task; unavailable without
// such a node.
Result<model::VolumeLeaseId> lease_volumes(store::Draft& draft, model::VolumeLease lease,
                                           model::IdSource& ids, model::WallTime now);

// With `moved_to`, the claims on the volume lease's volumes go to that node. Errors: not_found.
Status end_volume_lease(store::Draft& draft, model::VolumeLeaseId id, model::NodeId moved_to);

// What the volume lease's client must still wait for; empty if it can begin.
std::string lease_wait_reason(const store::View& view, const model::VolumeLease& lease);

// The local volume `name` of the node `from`, and all that a slot uses together with it. Errors:
// conflict if one of their services can't run on `to`; not_found for `to`.
Result<std::vector<std::string>> volumes_to_move(const store::View& view, const std::string& name,
                                                 model::NodeId from, model::NodeId to);

}  // namespace skep::planner
