// The work that a cluster volume's row asks of nodes, and what each result does to the row.
//
// Managers send rows, never commands. A node derives its steps from the row, and the leader accepts
// a report only if the same step is still due from that node. So a message may be lost, repeated or
// late, and a new leader has nothing to resume. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/model/cluster_volume.hpp"

namespace skep::model {

struct DueStep {
  VolumeStep step;
  NodeId worker;          // the node that does it; none: the volume needs a controller
  uint32_t failures = 0;  // so far
  bool operator==(const DueStep&) const = default;

  bool is_for_controller() const { return step.action < VolumeAction::stage; }
};

// All steps that are due, the most urgent first. They may be done in any order.
std::vector<DueStep> due_steps(const ClusterVolume& volume);

// The row after `worker` has reported; nullopt if the volume no longer exists. A report of a step
// that isn't due from that node changes nothing.
std::optional<ClusterVolume> after_report(ClusterVolume volume, NodeId worker,
                                          const VolumeReport& report, WallTime now);

// Moves `attachment`, which is one of the volume's, to `state` in a new epoch.
void enter(ClusterVolume& volume, VolumeAttachment& attachment, AttachmentState state,
           WallTime now);

// Adds a waiting user on `node`, unless it is there already.
void add_user(ClusterVolume& volume, const Node& node, VolumeUser user);

// Whether `node` may mount the volume for `user` now. Errors: busy, with what the user waits for.
// The message is empty while all goes as usual.
Status check_grant(const ClusterVolume& volume, NodeId node, TaskId user);

// Whether the sharing mode forbids these two uses at the same time.
bool uses_conflict(VolumeSharing sharing, VolumeUse one, VolumeUse other);

// The node's driver of this name or id; null if it has none for cluster volumes.
const ClusterDriver* cluster_driver_of(const Node& node, std::string_view name);
// Whether the node has that driver, and the driver is healthy.
bool can_use_driver(const Node& node, std::string_view name);

// Tells the operator how to release the volume from the node of `holder`.
std::string release_advice(const ClusterVolume& volume, const VolumeAttachment& holder);

}  // namespace skep::model
