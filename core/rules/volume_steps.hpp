// Derives the pending *steps* (driver calls such as create or attach) from a cluster volume's row,
// and applies their results to the row.
//
// Managers send rows, never commands. A node derives its steps from the row, and the leader accepts
// a result only if that step is still pending for that node. So a message may be lost, repeated or
// late, and a new leader has nothing to resume. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/model/cluster_volume.hpp"

namespace skep::model {

struct DueStep {
  VolumeStep step;
  NodeId worker;          // the node that runs the step; none: no controller node is chosen yet
  uint32_t failures = 0;  // so far
  bool operator==(const DueStep&) const = default;

  bool is_for_controller() const { return step.action < VolumeAction::stage; }
};

// The operations that nodes must now perform on the volume, most urgent first. Any order is safe.
std::vector<DueStep> due_steps(const ClusterVolume& volume);

// Applies `report`, the result of a volume operation that the node `worker` has performed. Returns
// the updated volume, or nullopt if the volume is now deleted. Ignores the report if that operation
// isn't pending for that node.
std::optional<ClusterVolume> after_report(ClusterVolume volume, NodeId worker,
                                          const VolumeReport& report, WallTime now);

// Sets the state of `attachment`, which belongs to `volume`. Gives both a new, higher epoch, by
// which the storage can refuse stale calls.
void enter(ClusterVolume& volume, VolumeAttachment& attachment, AttachmentState state,
           WallTime now);

// Records that `user` is waiting to use the volume on `node`, unless it is already listed there. A
// user is either a task or a Operation (a reservation for a backup, restore or move).
void add_user(ClusterVolume& volume, const Node& node, VolumeUser user);

// Checks that `node` may now mount the volume for `user`, the id of a task or of a Operation (a
// reservation for a backup, restore or move). Errors: busy if the node must wait. The message says
// why, or is empty if the volume is simply still being attached.
Status check_grant(const ClusterVolume& volume, NodeId node, TaskId user);

// Whether the sharing mode forbids these two uses at the same time.
bool uses_conflict(VolumeSharing sharing, VolumeUse one, VolumeUse other);

// The node's driver of this name or id; null if it has none for cluster volumes.
const ClusterDriver* cluster_driver_of(const Node& node, std::string_view name);
// Whether the node has the cluster volume driver `name`, and that driver is healthy and ready to
// work.
bool can_use_driver(const Node& node, std::string_view name);
// Whether `node` is in a part of the cluster from which the volume can be reached.
bool is_in_topology(const Node& node, const ClusterVolume& volume);
// The message that tells the operator why no node can act as the volume's controller, which makes
// driver calls such as create and attach for the managers.
std::string no_controller_text(const ClusterVolume& volume);

// Tells the operator how to release the volume from the node of `holder`.
std::string release_advice(const ClusterVolume& volume, const VolumeAttachment& holder);

}  // namespace skep::model
