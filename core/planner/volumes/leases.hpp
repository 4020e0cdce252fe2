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

// How long volumes stay reserved for a backup, restore or move after their VolumeLease was created
// or renewed. This is long enough to outlast a leader election.
inline constexpr model::Nanoseconds kVolumeLeaseDuration = std::chrono::seconds(30);

// Reserves volumes for a backup, restore or move by storing `lease`, or renews `lease` if it has an
// id. If lease.node is unset, the lease must name one cluster volume, and a node that can attach
// that volume is chosen. Errors: invalid; not_found, also if the lease has expired; conflict if the
// volume is already reserved, or if the lease is for writing and a task uses the volume;
// unavailable if no node can attach the volume.
//
// A lasting lease conflicts with none. If an equal one exists, its id is returned.
Result<model::VolumeLeaseId> lease_volumes(store::Draft& draft, model::VolumeLease lease,
                                           model::IdSource& ids, model::WallTime now);

// Ends a reservation of volumes. If `moved_to` is set, updates the volumes' records and claims to
// say that their data is now on that node. Errors: not_found; those of check_no_copies().
Status end_volume_lease(store::Draft& draft, model::VolumeLeaseId id, model::NodeId moved_to);

// The two halves of a move, for the volumes and the node that `lease` names. It need not be stored. The
// first replaces the tasks that use them there, and the second says that their data is now on `to`.
void displace_users(store::Draft& draft, const model::VolumeLease& lease, model::IdSource& ids,
                    model::WallTime now);
void hand_over_volumes(store::Draft& draft, const model::VolumeLease& lease, const model::Node& to);

// Fails with `conflict` if `node` has a standby copy under one of these names.
Status check_no_copies(const store::View& view, const std::vector<std::string>& names,
                       const model::Node& node);
// Fails with `conflict`, and the scheduler's reasons, if `node` couldn't take one more task of `service`.
Status check_can_run(const store::View& view, const model::Service& service,
                     const store::Row<model::Node>& node);

// Returns why the holder of `lease` can't use the volume yet, for example because a task must stop
// first. Empty if the volume is ready for it.
std::string lease_wait_reason(const store::View& view, const model::VolumeLease& lease);

// Returns the local volumes that must move together from node `from` to node `to`: `name`, and the
// other volumes of the slots that use it. Errors: conflict if a service that uses them can't run on
// `to`; not_found if `to` doesn't exist.
Result<std::vector<std::string>> volumes_to_move(const store::View& view, const std::string& name,
                                                 model::NodeId from, model::NodeId to);

}  // namespace skep::planner
