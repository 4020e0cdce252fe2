// Hands cluster volumes to nodes and tasks, and takes them back.
//
// The invariant: a volume for one node has at most one attachment with access, and no two granted
// users conflict. It holds whatever the scheduler has placed, and whatever the tasks' states say.
// Only mounts from before the volume was the cluster's can be several, and no grant is made beside them.
//
// A silent node is fenced only when something else waits for the volume, and no task that the fence
// would hit is still wanted. So the grace of core/planner/evictions.hpp applies. A fence that covers
// a whole node revokes all its attachments of that kind. It is lifted when all are dropped, and
// until then the node gets no new one.
//
// The states: core/model/cluster_volume.hpp. The rules: docs/cluster-volumes.md
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>

#include "core/model/id_source.hpp"
#include "core/planner/module.hpp"

namespace skep::planner {

class Attachments final : public Module {
 public:
  // The volumes that have an attachment on each node.
  using ByNode = std::map<model::NodeId, std::set<model::VolumeId>>;

  explicit Attachments(model::IdSource& ids) : ids_(ids) {}

  std::string_view name() const override { return "attachments"; }
  void start(const store::View& view) override;
  void load_task(const store::View& view, const store::Row<model::Task>& task) override;
  void follow(const store::View& view, const store::RowChange& change) override;
  void decide(store::Draft& draft, model::WallTime now, Turn&) override;

 private:
  void follow_volume(const store::Replaced<model::ClusterVolume>& change);
  void follow_task(const store::View& view, const store::Replaced<model::Task>& change);
  void wake(model::NodeId node);

  model::IdSource& ids_;
  ByNode by_node_;
  std::set<model::VolumeId> due_;
  std::set<model::VolumeId> created_;
  std::set<model::TaskId> driver_users_;  // placed, not ended, and with a mount that names a driver
  std::set<model::VolumeId> controlled_;  // those that have work for a controller
  std::set<model::TaskId> returned_;      // wanted again, so they may be users no more
};

}  // namespace skep::planner
