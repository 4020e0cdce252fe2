// Finds the one node for services that share local volumes.
//
// A service *shares* a volume if it mounts it and has the label skep.volumes=share. A *group* is
// all that is connected in this way: if A mounts x, C mounts y and B mounts both, A and C belong
// together even while B has no task.
//
// No row says where a shared volume is (docs/decisions/0076). The first of these that exists tells:
//
//   1. the claims of the sharing services' slots;
//   2. their tasks that have a node and haven't ended, since they may have written to it;
//   3. all other claims on that name, such as those of a service that was removed.
//
// If that names two nodes, the tasks wait: only the operator knows which data counts.
//
// The rules: docs/semantics.md#shared-local-volumes
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/scheduler/volume_nodes.hpp"
#include "core/store/budget.hpp"

namespace skep::scheduler {

struct VolumeGroup {
  std::vector<std::string> volumes;  // those that were asked for come first
  std::set<model::ServiceId> services;
  // The volume node of the volumes that were asked for, or else of another volume of the group. Its
  // claims name no service.
  std::optional<VolumeNode> volume_node;
  // For each volume that was asked for and has data at the volume node, a claim of any slot that
  // says so.
  std::map<std::string, store::Row<model::VolumeClaim>> claims_at_volume_node;
};

// An index of sharing services and claims by volume. It is derived state, like NodeLoads.
class SharedVolumes {
 public:
  SharedVolumes() = default;
  // Walks all services and claims.
  explicit SharedVolumes(const store::View& view);

  // Each returns whether the change may unblock a task that waits for a shared volume.
  bool on_service(const store::View& view, const store::Replaced<model::Service>& change);
  bool on_claim(const store::Replaced<model::VolumeClaim>& change);
  bool on_task(const store::Replaced<model::Task>& change) const;

  // The group around these volumes. Leaves out those that aren't local. Linear in its size.
  VolumeGroup group_of(const store::View& view, std::vector<std::string> volumes) const;

  // The claim of the task's slot on `volume`, or else the newest that any service's slot of that
  // number has. Null if there is none.
  store::Row<model::VolumeClaim> nearest_claim(const store::View& view, const model::Task& task,
                                               const std::string& volume,
                                               store::Budget& budget) const;

 private:
  struct Users {
    std::set<model::ServiceId> sharing_services;
    std::set<std::pair<uint64_t, model::VolumeClaimId>> claims;  // by slot
  };
  using Claims = std::vector<store::Row<model::VolumeClaim>>;
  // A cache: for each service that shares a volume, its tasks that have a node or a claim.
  using TasksRead = std::map<model::ServiceId, std::vector<store::Row<model::Task>>>;

  // Where the volume is, by the rules above. Nullopt if it isn't local.
  static std::optional<Claims> locate(const store::View& view, const std::string& volume,
                                      const Users& users, TasksRead& read);
  // A claim on `node`, or else on the machine that it has replaced. Null if there is none.
  static store::Row<model::VolumeClaim> claim_at(const store::View& view, const Users& users,
                                                 const store::Row<model::Node>& node);
  bool follow_service(const store::View& view, model::ServiceId id);
  void forget_if_unused(const std::string& volume);

  std::map<std::string, Users> users_;
  // The volumes that each service shares.
  std::map<model::ServiceId, std::vector<std::string>> volumes_;
};

// Whether the task may be waiting for this volume, because it is on a replaced machine.
bool may_await_volume(const model::Task& task, const std::string& volume);

// The volumes that the task shares. The mounts come from its own spec, and the label from its
// service's current spec.
std::vector<std::string> volumes_shared_by(const store::View& view, const model::Task& task);

// The volume node of a task: that of its group, or else of its slot. It is split if the two differ.
std::optional<VolumeNode> volume_node_in(const store::View& view, const VolumeGroup& group,
                                         const model::Task& task);

// Whether each service of the group could run on the node, if that had no tasks.
bool suits_group(const store::View& view, const VolumeGroup& group,
                 const store::Row<model::Node>& node);

// The nodes that the first task of a group, which asks for `own`, must avoid: those that don't suit
// the group. If some nodes have room for all its services, the nodes without room are avoided too.
// Errors: why the task must wait.
// Counts the unsuitable nodes in `refused`.
Result<std::set<model::NodeId>> nodes_to_avoid(const store::View& view, const VolumeGroup& group,
                                               const NodeLoads& loads, Demand own,
                                               Refusals& refused);

}  // namespace skep::scheduler
