// The planner module that moves tasks to the node of their placement group.
//
// The scheduler puts every new task on its group's node (core/scheduler/groups.hpp). A running task
// is elsewhere if its service has just joined the group, or if the group has moved on, as after a
// new constraint or `skep volume move`. This module replaces such a task, but only if its
// replacement can run on the group's node: a task in the wrong place is better than none.
//
// The rules: docs/reference/semantics.md#placement-groups
// SPDX-License-Identifier: Apache-2.0
#include "core/scheduler/groups.hpp"

#include <algorithm>
#include <map>
#include <set>

#include "core/orchestrator/restart.hpp"
#include "core/orchestrator/versions.hpp"
#include "core/planner/module.hpp"
#include "core/scheduler/tunnels.hpp"
#include "core/store/volumes.hpp"
#include "core/update/match.hpp"

namespace skep::planner {
namespace {

using model::Task;

// Whether this module may replace the task. A job's task finishes where it is, and a task that an
// update or an eviction is going to replace is left to those.
bool may_follow_group(const store::View& view, const scheduler::GroupSite& site, const Task& task) {
  const store::Row<model::Service> service = view.service(task.service);
  return !service->job && !store::is_silent(view, task.node) && !site.pin_of(view, task) &&
         !update::Match(view, *service).outdated(task) &&
         orchestrator::version_for(view, *service, task.slot, &task).has_value() &&
         std::ranges::count_if(view.tasks_of_slot(task.service, task.slot), &Task::wanted) == 1;
}

// Whether the group's node is certain enough to move tasks there. A task that an update is only
// preparing doesn't suffice: its image may be missing, and its predecessor then goes on serving.
bool has_arrived(const scheduler::GroupSite& site) {
  if (!site.node || !site.is_settled) return false;
  if (site.data) return !site.data->is_split();
  return std::ranges::any_of(site.tasks, [&](const store::Row<Task>& task) {
    return task->node == site.node->id && task->desired == model::TaskState::running;
  });
}

class PlacementGroups final : public Module {
 public:
  explicit PlacementGroups(model::IdSource& ids) : ids_(ids) {}

  std::string_view name() const override { return "placement groups"; }

  void on_service(const store::View& view, const Change<model::Service>& change) override {
    const auto& [before, after] = change;
    if (!after) members_.erase(before->id);
    if (before && after && before->spec_version == after->spec_version &&
        before->wait == after->wait)
      return;
    const store::Row<model::ServiceSpec> spec = after ? view.spec_of(*after) : nullptr;
    if (spec && scheduler::has_ties(view, *spec)) due_.insert(after->id);
    retry_ = true;
  }

  void on_task(const store::View&, const Change<Task>& change) override {
    const auto& [before, after] = change;
    const bool ends = before && !before->ended() && (!after || after->ended());
    retry_ |= ends && awaited_nodes_.contains(before->node);
    const bool matters = !before || !after || ends || before->node != after->node ||
                         before->desired != after->desired;
    if (matters && members_.contains(change.row().service)) due_.insert(change.row().service);
  }

  void on_claim(const store::View& view, const Change<model::VolumeClaim>& change) override {
    const store::Row<model::Service> service = view.service_by_name(change.row().service);
    if (service && members_.contains(service->id)) due_.insert(service->id);
  }

  void on_data(const store::View& view, const Change<model::Data>& change) override {
    const auto& [before, after] = change;
    if (!before || !after || before->heir == after->heir) return;
    for (const data::ClaimRow& claim : data::claims_on(view, after->id))
      on_claim(view, {claim, claim});
  }

  // A node that becomes active again may still have tasks whose group has left meanwhile.
  void on_node(const store::View& view, const Change<model::Node>& change) override {
    const auto& [before, after] = change;
    retry_ = true;
    if (members_.empty() || !before || !after || scheduler::takes_tasks(*before)) return;
    view.each_task_of_node(after->id, [&](const store::Row<Task>& task) {
      if (members_.contains(task->service)) due_.insert(task->service);
    });
  }

  void decide(store::Draft& draft, model::WallTime now, Batch& batch) override {
    if (std::exchange(retry_, false)) {
      for (const model::ServiceId id : std::exchange(apart_, {})) due_.insert(id);
      awaited_nodes_.clear();
    }
    std::set<model::ServiceId> checked;
    due_.work_off(draft, batch, [&](model::ServiceId id, store::Budget& budget) {
      const store::Row<model::Service> service = draft.service(id);
      if (!service || checked.contains(id)) return true;
      const auto group = scheduler::group_of(draft, *draft.spec_of(*service));
      const bool can_move = !group.only_shares_volumes();
      budget.charge(group.members.size() + group.ties.size());
      members_.erase(id);
      for (const auto& entry : group.members) {
        checked.insert(entry.second.service->id);
        if (can_move) members_.insert(entry.second.service->id);
      }
      if (can_move) gather(draft, scheduler::site_of(draft, group), now, budget);
      return true;
    });
  }

 private:
  // Replaces the tasks that aren't on the group's node. If the budget runs out, the changes made
  // so far bring the group up again.
  void gather(store::Draft& draft, const scheduler::GroupSite& site, model::WallTime now,
              store::Budget& budget) {
    std::vector<store::Row<Task>> strays;
    std::map<model::ServiceId, size_t> copies;  // on the group's node
    for (const store::Row<Task>& task : site.tasks) {
      if (site.node && task->node == site.node->id) {
        ++copies[task->service];
      } else {
        strays.push_back(task);
        apart_.insert(task->service);
      }
    }
    if (strays.empty() || !has_arrived(site)) return;
    awaited_nodes_.insert(site.node->id);
    scheduler::NodeLoad load{.node = site.node};
    draft.each_task_of_node(site.node->id,
                            [&](const store::Row<Task>& one) { load.add(draft, *one); });
    for (const store::Row<Task>& task : strays) {
      if (!may_follow_group(draft, site, *task)) continue;
      const store::Row<model::ServiceSpec> spec = draft.spec_of(*task);
      auto demand = scheduler::demand_of(draft, *spec, {task->service, task->spec_version});
      demand.cut_off = scheduler::cut_off_nodes(draft, task->service, spec->task);
      scheduler::demand_named_volumes(draft, demand);
      if (!scheduler::Refusals().passes(demand, {load, copies[task->service]})) continue;
      Task moved = *task;
      moved.generic_resources = *load.generic_share(demand.reserved);
      load.add(draft, moved);
      ++copies[task->service];
      orchestrator::restart(draft, *task, orchestrator::RestartCause::displaced, now, ids_);
      if (budget.spent()) return;
    }
  }

  model::IdSource& ids_;
  DueSet<model::ServiceId> due_;           // services whose groups must be checked
  std::set<model::ServiceId> members_;     // of the groups that this module may have to move
  std::set<model::ServiceId> apart_;       // services with a task away from its group
  std::set<model::NodeId> awaited_nodes_;  // the nodes on which those tasks need room
  bool retry_ = false;                     // `apart_` must be checked again
};

}  // namespace

std::unique_ptr<Module> make_placement_groups(model::IdSource& ids) {
  return std::make_unique<PlacementGroups>(ids);
}

}  // namespace skep::planner
