// Chooses a task's cluster volumes, and works out on which nodes the task can run, given those
// volumes, the operations on its data, and the copies of other data.
//
// A task that is being stopped doesn't count as using its volume, so its successor is placed and
// pulls its image meanwhile. That is safe, because the successor starts only when
// core/planner/volumes/attachments.cpp grants it the volume. Pure; any thread.
//
// The rules: docs/reference/cluster-volumes.md#placement
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>

#include "core/base/result.hpp"
#include "core/store/draft.hpp"

namespace skep::scheduler {

struct VolumeFit {
  std::vector<model::TaskVolume> volumes;
  std::set<std::string> drivers;   // the drivers that the node needs
  std::set<model::NodeId> barred;  // nodes that are fenced, or where a volume's name is taken
  model::NodeId only;              // the only node that may take the task; none: any node
  std::string why_only;            // a sentence, if a volume is the reason
  model::NodeId preferred;         // a node that has one of the volumes already
  size_t users = 0;                // the count of volume users; a placement copies them all
  std::vector<store::Row<model::ClusterVolume>> zoned{};  // those that only some nodes can reach
  std::string advice{};  // ends the sentence for a task that no node takes

  bool is_empty() const { return volumes.empty() && barred.empty() && why_only.empty(); }
};

// The kind of VolumeChooser::fit()'s error if the task only waits for an operation on its data to end.
inline constexpr ErrorKind kHeldByOperation = ErrorKind::precondition;

// Chooses cluster volumes for tasks. It caches which volume drivers the nodes have, so no Node in
// `draft` may change during the chooser's lifetime. `draft` must outlive the chooser.
class VolumeChooser {
 public:
  VolumeChooser(store::Draft& draft, model::WallTime now) : draft_(draft), now_(now) {}

  // Chooses the task's cluster volumes. Creates a missing volume if its driver attaches a volume to
  // only one node at a time. An error means that the task must wait, and says why.
  Result<VolumeFit> fit(const model::Task& task);

 private:
  void bar_nodes_of_siblings(const model::Task& task, VolumeFit& fit);
  // The cluster volume that the mount refers to; null if it is not a cluster volume.
  Result<store::Row<model::ClusterVolume>> volume_of(const model::Task& task,
                                                     const model::Mount& mount,
                                                     const std::string& name);

  store::Draft& draft_;
  model::WallTime now_;
  std::map<std::string, std::optional<model::ClusterDriver>> drivers_;  // by name; a cache
  std::map<std::string, std::set<model::NodeId>> taken_;  // by volume, for one service; a cache
};

// Whether the task's node no longer meets the constraints of the service's current spec. Such a
// task gives up its single-node volume to a task that needs it on another node. Otherwise an update
// could never move replicas that share the volume: each would wait for the others to leave.
bool is_due_to_leave(const store::View& view, const model::Task& task);

// Whether the volume that a placed task got from a volume group has since gone to another slot.
// This can happen while the task's node is down.
bool has_lost_volume(const store::View& view, const model::Task& task);
// Whether `user` must stop using the volume. It must if the volume's availability is `drain`, if
// the volume is being removed or couldn't be created, or if its node has to give the volume up.
bool is_displaced(const model::ClusterVolume& volume, const model::VolumeAttachment& attachment,
                  const model::VolumeUser& user);
// Whether a placed task is about to be stopped because a cluster volume that it uses was deleted,
// is reserved for a backup, restore or move, went to another slot, or meets is_displaced().
bool must_stop_for_volume(const store::View& view, const model::Task& task);

// Makes a placed task a user of its volumes. Returns false if one of them no longer exists.
bool enroll(store::Draft& draft, const model::Task& task);

// Makes a task that is being placed wait for its slot's old task to end, if the two can't use a
// cluster volume at the same time. This turns a start-first update into stop-first.
void block_for_volumes(const store::View& view, model::Task& task, model::WallTime now);

}  // namespace skep::scheduler
