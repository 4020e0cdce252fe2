// Decides which services to check, and when.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/updates.hpp"

#include "core/model/modes.hpp"

namespace skep::planner {

using model::Task;
using model::TaskState;

void Updates::reset(const store::View& view) {
  due_.clear();
  failures_.clear();
  watched_.clear();
  by_time_.clear();
  view.each_service([&](const store::Row<model::Service>& service) { due_.insert(service->id); });
}

void Updates::follow(const store::View& view, const store::RowChange& change) {
  if (const auto* service = std::get_if<store::Replaced<model::Service>>(&change)) {
    if (service->after) {
      if (service->before) due_.insert(service->after->id);  // a new one has nothing to update
    } else {
      due_.erase(service->before->id);
      forget(service->before->id);
    }
  } else if (const auto* task = std::get_if<store::Replaced<Task>>(&change)) {
    follow_task(*task);
  } else if (const auto* node = std::get_if<store::Replaced<model::Node>>(&change)) {
    follow_node(view, *node);
  }
}

// A node that is usable again may have a task that is outdated, or that a drain had begun to replace.
// An update also passes over the slot of a node that is paused or doesn't meet the constraints.
void Updates::follow_node(const store::View& view, const store::Replaced<model::Node>& change) {
  const auto& [before, after] = change;
  if (!before || !after) return;
  constexpr auto kDown = model::NodeState::down;
  constexpr auto kDrain = model::NodeAvailability::drain;
  const bool returned = before->status.state == kDown && after->status.state != kDown;
  const bool undrained = before->spec.availability == kDrain && after->spec.availability != kDrain;
  const bool may_open = after->status.state != kDown && model::fit_may_differ(*before, *after);
  if (!undrained && !may_open) return;
  view.each_task_of_node(after->id, [&](const store::Row<Task>& task) {
    if (task->slot.node || ((returned || undrained) && !task->ended())) due_.insert(task->service);
  });
}

void Updates::follow_task(const store::Replaced<Task>& change) {
  const store::Row<Task>& before = change.before;
  const store::Row<Task>& after = change.after;
  const model::ServiceId service = (after ? after : before)->service;
  if (watched_.count(service) == 0 && due_.count(service) == 0) return;
  due_.insert(service);
  const bool ended_by_itself = before && after && !before->ended() && after->ended() &&
                               after->by_update && after->wanted() &&
                               after->status.state != TaskState::orphaned;
  if (!ended_by_itself) return;
  update::Failure failure{after->id, std::nullopt};
  if (before->status.state == TaskState::running) {
    failure.ran_for = after->status.applied_at - before->status.applied_at;
  }
  failures_[service].push_back(failure);
}

void Updates::forget(model::ServiceId service) {
  failures_.erase(service);
  const auto known = watched_.find(service);
  if (known == watched_.end()) return;
  if (known->second.time) by_time_.erase({*known->second.time, service});
  watched_.erase(known);
}

void Updates::decide(store::Draft& draft, model::WallTime now) {
  for (auto it = by_time_.begin(); it != by_time_.end() && it->first <= now; ++it) {
    due_.insert(it->second);
  }
  for (const model::ServiceId service : std::exchange(due_, {})) {
    const auto failed = failures_.extract(service);
    forget(service);
    const store::Row<model::Service> row = draft.service(service);
    if (!row || row->job) continue;  // a changed job runs again instead
    const update::Watch watch = update::advance(
        draft, service, failed ? failed.mapped() : std::vector<update::Failure>{}, now, ids_);
    if (!watch.tasks) continue;
    watched_[service] = watch;
    if (watch.time) by_time_.emplace(*watch.time, service);
  }
}

std::optional<model::WallTime> Updates::next_deadline() const {
  if (by_time_.empty()) return std::nullopt;
  return by_time_.begin()->first;
}

}  // namespace skep::planner
