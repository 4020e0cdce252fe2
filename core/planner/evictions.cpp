// Restarts or rejects tasks in response to node changes.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/evictions.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include "core/model/constraint.hpp"
#include "core/orchestrator/replicated.hpp"
#include "core/scheduler/scheduler.hpp"

namespace skep::planner {

using model::NodeAvailability;
using model::NodeState;
using model::Task;
using model::TaskState;
using orchestrator::RestartCause;

void Evictions::reset(const store::View& view) {
  lost_.clear();
  changed_.clear();
  view.each_node([&](const store::Row<model::Node>& node) { follow_node({nullptr, node}); });
}

void Evictions::follow(const store::View&, const store::RowChange& change) {
  if (const auto* node = std::get_if<store::Replaced<model::Node>>(&change)) follow_node(*node);
}

void Evictions::follow_node(const store::Replaced<model::Node>& change) {
  const store::Row<model::Node>& before = change.before;
  const store::Row<model::Node>& after = change.after;
  const model::NodeId id = after ? after->id : before->id;
  const bool was_down = before && before->status.state == NodeState::down;
  const bool was_drained = before && before->spec.availability == NodeAvailability::drain;
  if (!after || (after->status.state == NodeState::down && !was_down)) {
    lost_[id] = RestartCause::node_gone;
  } else if (after->spec.availability == NodeAvailability::drain && !was_drained) {
    lost_.emplace(id, RestartCause::node_drained);
  }
  const bool changed = after && (!before || before->description != after->description ||
                                 before->spec.availability != after->spec.availability ||
                                 model::constraint_values_differ(*before, *after));
  if (changed) changed_.insert(id);
}

void Evictions::decide(store::Draft& draft, model::WallTime now) {
  for (const auto& [node, cause] : std::exchange(lost_, {})) evict(draft, node, cause, now);
  for (const model::NodeId node : std::exchange(changed_, {})) {
    scheduler::enforce(draft, node, now);
  }
}

void Evictions::evict(store::Draft& draft, model::NodeId node, RestartCause cause,
                      model::WallTime now) {
  std::vector<store::Row<Task>> tasks;
  draft.each_task_of_node(node, [&](const store::Row<Task>& task) { tasks.push_back(task); });
  std::sort(tasks.begin(), tasks.end(), [](const auto& a, const auto& b) { return a->id < b->id; });
  const bool removed = draft.node(node) == nullptr;
  for (const store::Row<Task>& task : tasks) {
    if (task->desired == TaskState::remove) {
      orchestrator::remove_task(draft, *task);
      continue;
    }
    if (task->wanted() && !task->ended()) {
      orchestrator::restart(draft, *task, cause, now, ids_);
    }
    if (!removed) continue;
    // The node will never report again, so mark the task ORPHANED.
    const store::Row<Task> left = draft.task(task->id);
    if (!left || left->ended()) continue;
    Task orphan = *left;
    orphan.status.state = TaskState::orphaned;
    orphan.status.message = "node was removed";
    orphan.status.timestamp = now;
    orphan.status.applied_at = now;
    draft.put(orphan);
  }
}

}  // namespace skep::planner
