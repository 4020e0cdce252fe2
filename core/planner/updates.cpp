// Drives the rolling updates of all services (core/update/rolling.hpp).
//
// A service is checked when its row changes. During an update it is also checked when one of its
// tasks changes or a timer expires: the delay between slots, the monitoring period, or the deadline
// of a task that doesn't start.
//
// The rules: docs/reference/semantics.md#updates
// SPDX-License-Identifier: Apache-2.0
#include <map>
#include <set>
#include <utility>

#include "core/planner/module.hpp"
#include "core/requests/stack_requests.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/plugins.hpp"
#include "core/update/rolling.hpp"

namespace skep::planner {
namespace {

using model::Task;
using model::TaskState;

class Updates final : public Module {
 public:
  explicit Updates(model::IdSource& ids) : ids_(ids) {}

  std::string_view name() const override { return "updates"; }

  void start(const store::View& view) override {
    view.each_service([&](const store::Row<model::Service>& service) {
      due_.defer(service->id);
      wake(service->id);
    });
  }

  void on_service(const store::View& view, const Change<model::Service>& change) override {
    const auto& [before, after] = change;
    if (!before) return;  // a new service has nothing to update
    if (after && before->spec_version != after->spec_version) {
      const std::string stack = model::stack_name(view.spec_of(*before)->labels);
      if (stack != model::stack_name(view.spec_of(*after)->labels)) left_stacks_.insert(stack);
    }
    if (!after || before->spec_version != after->spec_version ||
        before->rollout != after->rollout || before->wait != after->wait)
      wake(before->id);
  }

  // If a change to a node may affect which tasks can run there, tells each service's Updater to
  // recheck its slots on that node. There are two reasons. The node may have outdated tasks,
  // because updates skip a node while it is paused or doesn't meet the constraints. Also, a drain
  // or a constraint may have begun to move a task off the node.
  void on_node(const store::View& view, const Change<model::Node>& change) override {
    const auto& [before, after] = change;
    if (before && model::holds_updates(*before) && !(after && model::holds_updates(*after))) {
      for (const auto& one : updaters_) due_.insert(one.first);
    }
    if (!before || (after && !model::fit_may_differ(*before, *after))) return;
    const bool is_up = after && !after->is_down();
    const bool was_out = before->is_down() || before->is_drained() || before->is_shutting_down() ||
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

  void on_task(const store::View&, const Change<Task>& change) override {
    const auto& [before, after] = change;
    const model::ServiceId service = change.row().service;
    if (!roomless_.empty() && before && before->node && !before->ended() &&
        (!after || after->ended()))
      freed_.insert(before->node);
    if (!updaters_.contains(service)) return;
    update::Updater& updater = wake(service);
    updater.slot_changed(change.row().slot);
    const bool ended_by_itself =
        before && after && !before->ended() && after->ended() && after->made_for.rollout &&
        after->wanted() && !after->status.interrupted && after->status.state != TaskState::orphaned;
    if (!ended_by_itself) return;
    update::Failure failure{after->id, std::nullopt};
    // A task that ends before it has opened its required ports has never really run.
    if (before->status.state == TaskState::running &&
        !before->status.conditions.has(model::ConditionKind::required_ports_closed)) {
      failure.ran_for = after->status.applied_at - before->status.applied_at;
    }
    updater.task_failed(failure);
  }

  void decide(store::Draft& draft, model::WallTime now, Batch& batch) override {
    // Delete the revisions of stacks that have no service left: no command could remove them.
    for (const std::string& stack : std::exchange(left_stacks_, {}))
      requests::forget_empty_stack(draft, stack);
    for (; !by_time_.empty() && by_time_.begin()->first <= now; by_time_.erase(by_time_.begin()))
      due_.insert(by_time_.begin()->second);
    // Offer the resources freed on nodes to rolling updates that are waiting for resources. Spend
    // at most half of this batch's work budget (`backlog`) on that, so that enough is left to
    // advance the updates below, even if there are many nodes.
    const size_t kept = batch.backlog / 2;
    batch.backlog -= kept;
    freed_.work_off(draft, batch, [&](model::NodeId node, store::Budget& budget) {
      offer_room(draft, node, budget);
      return true;
    });
    batch.backlog += kept;
    due_.work_off(draft, batch, [&](model::ServiceId id, store::Budget& budget) {
      budget.set_weight(draft.weight_max(id));
      return advance(draft, id, now, budget);
    });
  }

  std::optional<model::WallTime> next_deadline() const override {
    if (by_time_.empty()) return std::nullopt;
    return by_time_.begin()->first;
  }

 private:
  // Queues the service for a check, and returns its Updater, which is created if needed.
  update::Updater& wake(model::ServiceId service) {
    due_.insert(service);
    return updaters_[service];
  }

  // Called when resources become free on `node`. Retries the update of each slot there whose new
  // task didn't fit. Even if the new task still can't run beside the old one, it may now fit in the
  // old one's place.
  void offer_room(const store::View& view, model::NodeId node, store::Budget& budget) {
    view.each_task_of_node(node, [&](const store::Row<Task>& task) {
      budget.charge(1);
      if (roomless_.contains(task->service) && updaters_.at(task->service).lacks_room(task->slot))
        wake(task->service).slot_changed(task->slot);
    });
  }

  bool advance(store::Draft& draft, model::ServiceId id, model::WallTime now,
               store::Budget& budget) {
    using Outcome = update::Updater::Outcome;
    update::Updater& updater = updaters_[id];
    if (const auto time = updater.next_deadline()) by_time_.erase({*time, id});
    const store::Row<model::Service> service = draft.service(id);
    // A job has no rolling update: a changed job runs again.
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

  model::IdSource& ids_;
  DueSet<model::ServiceId> due_;
  std::map<model::ServiceId, update::Updater> updaters_;  // of the services that are due or watched
  std::set<std::pair<model::WallTime, model::ServiceId>> by_time_;
  std::set<model::ServiceId> roomless_;  // services whose next task fits on no node
  DueSet<model::NodeId> freed_;          // nodes where a task has ended meanwhile
  std::set<std::string> left_stacks_;    // stacks that a service has left with its new spec
};

}  // namespace

std::unique_ptr<Module> make_updates(model::IdSource& ids) {
  return std::make_unique<Updates>(ids);
}

}  // namespace skep::planner
