// Placement groups: the services that must run on one node, and which node that is.
//
// A group is a set of services that ties connect (core/rules/ties.hpp). If A and B share a volume,
// and B and C have the same label skep.group, all three are one group, even while B has no task.
//
// Neither a group nor its node is stored (docs/internals/planning.md#placement). A group with
// pinned data belongs on the node that has the data, and waits for that node. Any other group
// belongs where its tasks are. So when they are all evicted, the first replacement chooses a node
// that suits every member, and the others follow it. core/planner/groups.cpp moves tasks that are
// left elsewhere.
//
// Pure; any thread. The results point into the view, and describe it at the time of the call.
//
// The rules: docs/reference/semantics.md#placement-groups
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/rules/ties.hpp"
#include "core/scheduler/volume_nodes.hpp"

namespace skep::scheduler {

// Who is in a group, and why. One service can be a group: its replicas then stay together.
struct PlacementGroup {
  struct Member {
    store::Row<model::Service> service;  // null if the service is about to be created
    const model::ServiceSpec* spec = nullptr;
  };
  std::map<std::string, Member> members;             // by name; empty: there is no group
  std::map<model::Tie, std::set<std::string>> ties;  // with the members that each one binds

  // The members' names for a message, such as "a, b". A long list is shortened.
  std::string names() const;
  // Whether all ties are shared volumes or paths. Those decide the node, so no member follows another.
  bool only_shares_volumes() const;
  // Whether the node meets the constraints and platforms of all members.
  bool allows(const model::Node& node) const;
};

// Whether a service with this spec may be in a group. Much cheaper than group_of().
bool has_ties(const store::View& view, const model::ServiceSpec& spec);

// Returns the group of the service that has `spec`, or would have it after a request. `spec` must
// outlive the result. May read all tasks of the members.
PlacementGroup group_of(const store::View& view, const model::ServiceSpec& spec);

// Returns the groups that have a member in `stack`, or all groups if `stack` is empty.
std::vector<PlacementGroup> groups_in(const store::View& view, const std::string& stack = "");

// The names under which a service with `spec` would claim the data of `tie`.
std::vector<std::string> claimed_names(const model::ServiceSpec& spec, const model::Tie& tie);
// Whether the claim belongs to a slot that one of `services` has now.
bool is_claim_of(const store::View& view, const model::VolumeClaim& claim,
                 const std::set<std::string>& services);

// Refuses a group that no node could ever run, as when the constraints of two members contradict
// each other. Errors: invalid.
Status check_group(const PlacementGroup& group);

// Where a group's data and tasks are.
struct GroupSite {
  struct SharedVolume {
    VolumeNode place;             // its `service` is empty if several share it
    skep::data::DataRow claimed;  // the data on that node that any slot claims; null if none does
  };
  std::map<std::string, SharedVolume> volumes;  // the shared ones and paths that are on a node
  std::optional<VolumeNode> data;               // the pinned data that holds the group on its node
  skep::data::DataRow other_data;               // pinned data on another node; usually null
  // The node of `data`, or else the best of the nodes that have tasks of the group. Null if the
  // group is on no node, or its data is on a node that was removed.
  store::Row<model::Node> node;
  // False if the next task chooses a node for the group: it has no pinned data, and `node` is null
  // or is ruled out by a member's constraints.
  bool is_settled = false;
  // The tasks that should run, except on nodes that are drained or shutting down.
  std::vector<store::Row<model::Task>> tasks;
  store::Row<model::Task> returning;  // a task that waits for its node to reboot, or null
  bool gathers = false;               // a task on another node is moved, even while it runs

  // Returns the node to which the task's own volumes pin it, whether shared or not. It may differ
  // from the group's node, because a task never leaves its data to join its group.
  std::optional<VolumeNode> pin_of(const store::View& view, const model::Task& task) const;
  // Says why the group isn't on one node, or returns "" if it is.
  std::string why_apart(const store::View& view) const;
};

// Finds the group's data and tasks. Requires, as do the functions below: all members are in `view`.
GroupSite site_of(const store::View& view, const PlacementGroup& group);

// Whether a started task must go back to another node, because a project folder that it has found
// unwritten has data there. That node was down or cut off before it could report the first write.
// False if the replica has data here too, or if that node can't take it now.
bool must_return_to_folder(const store::View& view, const model::Task& task);

// Whether each member could run on the node if the node had no other tasks.
bool suits_group(const store::View& view, const PlacementGroup& group,
                 const store::Row<model::Node>& node);

// A group's first task chooses the node for all members. This returns the nodes that this task,
// whose demand is `own`, must therefore avoid:
// - nodes on which one of the members can't run; `refused` counts them
// - nodes without room for all members, unless no node has that much room
// An error says why the task must wait.
Result<std::set<model::NodeId>> nodes_to_avoid(const store::View& view, const PlacementGroup& group,
                                               const NodeLoads& loads, Demand own,
                                               Refusals& refused);

// Returns a warning that names the services whose tasks can't run while `node` is drained, because
// their local volumes, or those of their group, pin them to it. Returns "" if there are none. Scans
// the node's tasks. Works before and after the drain is committed.
std::string drain_warning(const store::View& view, const model::Node& node);

}  // namespace skep::scheduler
