// Chooses the tasks of a rebalance, by simulating the moves on a copy of the nodes' loads.
// SPDX-License-Identifier: Apache-2.0
#include "core/scheduler/spread.hpp"

#include <algorithm>

#include "core/rules/local_volumes.hpp"
#include "core/scheduler/groups.hpp"
#include "core/scheduler/tunnels.hpp"

namespace skep::scheduler {
namespace {

// Whether the mount may store data on the task's node. This is assumed for every volume except a
// network file system, or one whose label says so: a driver's shared volume may be a disk.
bool may_have_data_there(const model::Task& task, const model::Mount& mount) {
  if (mount.type == model::MountType::bind)
    return !mount.read_only && !task.status.binds_files_only;
  if (!mount.volume || !mount.volume->driver) return mount.is_volume();
  return model::storage_of(*mount.volume->driver, mount.volume->labels) != model::Storage::shared;
}

struct Site {
  NodeLoad load;
  std::vector<std::string> branch;
  std::vector<int64_t*> fullness{};  // the counts of groups are shared with other sites
  std::vector<store::Row<model::Task>> movable{};
  bool loaded = false;  // `load` has the node's tasks

  void count(int64_t by) {
    for (int64_t* tasks : fullness) *tasks += by;
  }
  // Whether the node can take one more task. To save time, the node's present tasks are loaded only
  // if the new task reserves resources or has host-mode ports, since only then do they matter.
  bool accepts(const store::View& view, const Demand& demand) {
    if (load.node->description.low_on_disk) return false;
    const bool competes = demand.spec->task.reservations || !demand.spec->task.host_ports.empty();
    if (competes && !std::exchange(loaded, true))
      view.each_task_of_node(load.node->id, [&](const auto& task) { load.add(view, *task); });
    return Refusals().passes(demand, {load, static_cast<size_t>(*fullness.back())});
  }

  bool is_emptier_than(const Site& other) const {
    return std::ranges::lexicographical_compare(fullness, other.fullness,
                                                [](int64_t* a, int64_t* b) { return *a < *b; });
  }
};

std::vector<model::TaskId> play_moves(const store::View& view, const Demand& demand,
                                      std::vector<Site>& sites) {
  std::vector<model::TaskId> moves;
  while (moves.size() < kMovesMax && moves.size() * sites.size() < kMovesTimesNodesMax) {
    Site* from = nullptr;
    for (Site& site : sites) {
      if (!site.movable.empty() && (!from || from->is_emptier_than(site))) from = &site;
    }
    if (!from) break;
    from->count(-1);
    Site* to = from;
    for (Site& site : sites) {
      if (site.is_emptier_than(*to) && site.accepts(view, demand)) to = &site;
    }
    to->count(1);
    if (to == from) {  // then no emptier node of this branch gains from a move either
      for (Site& site : sites) {
        if (site.branch == from->branch) site.movable.clear();
      }
      continue;
    }
    model::Task task = *from->movable.back();
    from->movable.pop_back();
    moves.push_back(task.id);
    task.generic_resources = *to->load.generic_share(demand.reserved);
    to->load.add(view, task);
  }
  return moves;
}

}  // namespace

std::vector<std::string> branch_of(const Demand& demand, const model::Node& node) {
  std::vector<std::string> branch;
  if (!demand.spec->task.placement) return branch;
  for (const std::string& key : demand.spec->task.placement->spread_over)
    branch.push_back(model::node_label(node, key));
  return branch;
}

Result<std::vector<model::TaskId>> tasks_to_move(const store::View& view,
                                                 const model::Service& service) {
  const store::Row<model::ServiceSpec> spec = view.spec_of(service);
  Demand demand = demand_of(view, *spec, {service.id, service.spec_version});
  demand.cut_off = cut_off_nodes(view, service.id, spec->task);
  std::map<model::NodeId, std::vector<store::Row<model::Task>>> running;
  std::map<model::NodeId, int64_t> active;
  view.each_task_of_service(service.id, [&](const store::Row<model::Task>& task) {
    active[task->node] += is_active(*task);
    if (task->wanted() && task->status.state == model::TaskState::running)
      running[task->node].push_back(task);
  });
  std::map<std::vector<std::string>, int64_t> counts;  // by path in the spread tree
  std::vector<Site> sites;
  view.each_node([&](const store::Row<model::Node>& node) {
    const model::NodeId id = node->id;
    Site& site = sites.emplace_back(Site{{.node = node}, branch_of(demand, *node)});
    std::vector<std::string> path = site.branch;
    for (path.push_back(id.str()); !path.empty(); path.pop_back())
      site.fullness.insert(site.fullness.begin(), &counts[path]);
    site.count(active[id]);
    if (node->is_ready() && node->spec.availability == model::NodeAvailability::active)
      site.movable = std::move(running[id]);
  });
  std::vector<model::TaskId> moves = play_moves(view, demand, sites);
  for (const model::TaskId id : moves) {
    const store::Row<model::Task> task = view.task(id);
    if (!task->status.anonymous_volumes.empty()) {
      return fail(ErrorKind::precondition,
                  "service " + service.name + " is uneven, but its tasks stay with their data in " +
                      task->status.anonymous_volumes.front() +
                      "; if that may be lost, add the label skep.anonymous-volumes=remove");
    }
    for (const model::Mount& mount : spec->task.container.mounts) {
      if (!may_have_data_there(*task, mount)) continue;
      return fail(ErrorKind::precondition,
                  "service " + service.name + " is uneven, but its tasks stay with their data in " +
                      mount.target +
                      (mount.is_volume() ? "; see `skep volume move`"
                                         : "; if they only read it, make the mount read-only"));
    }
  }
  if (moves.empty() || group_of(view, *spec).members.empty()) return moves;
  return fail(ErrorKind::precondition,
              "service " + service.name +
                  " is uneven, but its tasks stay on the node of its placement group");
}

}  // namespace skep::scheduler
