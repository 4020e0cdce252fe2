// Decides which services to check, and when.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/updates.hpp"

#include "core/model/constraint.hpp"
#include "core/model/modes.hpp"
#include "core/planner/stack_requests.hpp"

namespace skep::planner {

using model::Task;
using model::TaskState;

void Updates::start(const store::View& view) {
  view.each_service([&](const store::Row<model::Service>& service) {
    due_.defer(service->id);
    wake(service->id);
  });
}

update::Updater& Updates::wake(model::ServiceId service) {
  due_.insert(service);
  return updaters_[service];
}

void Updates::follow(const store::View& view, const store::RowChange& change) {
  if (const auto* service = std::get_if<store::Replaced<model::Service>>(&change)) {
    const auto& [before, after] = *service;
    if (!before) return;  // a new one has nothing to update
    if (after && before->spec_version != after->spec_version) {
      const std::string stack = model::stack_name(view.spec_of(*before)->labels);
      if (stack != model::stack_name(view.spec_of(*after)->labels)) left_stacks_.insert(stack);
    }
    if (!after || before->spec_version != after->spec_version ||
        before->update_status != after->update_status || before->waits_for != after->waits_for)
      wake(before->id);
  } else if (const auto* task = std::get_if<store::Replaced<Task>>(&change)) {
    follow_task(*task);
  } else if (const auto* node = std::get_if<store::Replaced<model::Node>>(&change)) {
    follow_node(view, *node);
  }
}

// A node that is usable again may have a task that is outdated, or that had begun to move away
// because of a drain or a constraint.
// An update also passes over the slot of a node that is paused or doesn't meet the constraints.
void Updates::follow_node(const store::View& view, const store::Replaced<model::Node>& change) {
  const auto& [before, after] = change;
  if (!before || (after && !model::fit_may_differ(*before, *after))) return;
  const bool is_up = after && after->status.state != model::NodeState::down;
  const bool was_out = before->status.state == model::NodeState::down ||
                       before->spec.availability == model::NodeAvailability::drain ||
                       (is_up && (after->spec.availability == model::NodeAvailability::pause ||
                                  model::constraint_values_differ(*before, *after)));
  view.each_task_of_node(before->id, [&](const store::Row<Task>& task) {
    if (!updaters_.contains(task->service)) {
      if (!change.after || !((is_up && task->slot.node) || (was_out && !task->ended()))) return;
      const store::Row<model::Service> service = view.service(task->service);
      if (!service || !update::needs_updater(view, *service, task->slot)) return;
    }
    wake(task->service).slot_changed(task->slot);
  });
}

void Updates::follow_task(const store::Replaced<Task>& change) {
  const store::Row<Task>& before = change.before;
  const store::Row<Task>& after = change.after;
  const model::ServiceId service = (after ? after : before)->service;
  if (!roomless_.empty() && before && before->node && !before->ended() &&
      (!after || after->ended()))
    freed_.insert(before->node);
  if (!updaters_.contains(service)) return;
  update::Updater& updater = wake(service);
  updater.slot_changed((after ? after : before)->slot);
  const bool ended_by_itself = before && after && !before->ended() && after->ended() &&
                               after->by_update && after->wanted() &&
                               after->status.state != TaskState::orphaned;
  if (!ended_by_itself) return;
  update::Failure failure{after->id, std::nullopt};
  if (before->status.state == TaskState::running) {
    failure.ran_for = after->status.applied_at - before->status.applied_at;
  }
  updater.task_failed(failure);
}

// What is too little for a second task may be enough for a larger one in the place of the old.
void Updates::offer_room(const store::View& view, model::NodeId node, store::Budget& budget) {
  view.each_task_of_node(node, [&](const store::Row<Task>& task) {
    budget.charge(1);
    if (roomless_.contains(task->service) && updaters_.at(task->service).lacks_room(task->slot))
      wake(task->service).slot_changed(task->slot);
  });
}

bool Updates::advance(store::Draft& draft, model::ServiceId id, model::WallTime now,
                      store::Budget& budget) {
  using Outcome = update::Updater::Outcome;
  update::Updater& updater = updaters_[id];
  if (const auto time = updater.next_deadline()) by_time_.erase({*time, id});
  const store::Row<model::Service> service = draft.service(id);
  // A changed job runs again instead.
  const Outcome outcome =
      service && !service->job ? updater.advance(draft, id, now, ids_, budget) : Outcome::over;
  roomless_.erase(id);
  if (outcome != Outcome::over && updater.lacks_room()) roomless_.insert(id);
  if (outcome == Outcome::over) {
    updaters_.erase(id);
  } else if (const auto time = updater.next_deadline()) {
    by_time_.emplace(*time, id);
  }
  return outcome != Outcome::unfinished;
}

void Updates::decide(store::Draft& draft, model::WallTime now, Turn& turn) {
  // No command could remove the revisions of a stack without services.
  for (const std::string& stack : std::exchange(left_stacks_, {})) forget_empty_stack(draft, stack);
  for (; !by_time_.empty() && by_time_.begin()->first <= now; by_time_.erase(by_time_.begin()))
    due_.insert(by_time_.begin()->second);
  // Half of the backlog's allowance is kept for the updates, however many tasks end.
  const size_t kept = turn.backlog / 2;
  turn.backlog -= kept;
  freed_.work_off(draft, turn, [&](model::NodeId node, store::Budget& budget) {
    offer_room(draft, node, budget);
    return true;
  });
  turn.backlog += kept;
  due_.work_off(draft, turn, [&](model::ServiceId id, store::Budget& budget) {
    budget.set_weight(draft.weight_max(id));
    return advance(draft, id, now, budget);
  });
}

std::optional<model::WallTime> Updates::next_deadline() const {
  if (by_time_.empty()) return std::nullopt;
  return by_time_.begin()->first;
}

}  // namespace skep::planner
