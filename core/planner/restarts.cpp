// Replaces terminated tasks, and starts tasks whose delay has passed.
//
// A successor is created immediately but waiting in READY until its restart delay has passed and
// its predecessor can no longer be running (core/orchestrator/restart.hpp). This module therefore
// tracks the tasks that have terminated or are no longer wanted, and the deadlines of waiting
// tasks. Handles due tasks first, then terminated ones.
//
// The rules: docs/reference/semantics.md#restarts
// SPDX-License-Identifier: Apache-2.0
#include <set>
#include <utility>

#include "core/orchestrator/reconcile.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/planner/deadlines.hpp"
#include "core/planner/module.hpp"

namespace skep::planner {
namespace {

using model::Task;
using model::TaskState;

class Restarts final : public Module {
 public:
  explicit Restarts(model::IdSource& ids) : ids_(ids) {}

  std::string_view name() const override { return "restarts"; }
  std::optional<model::WallTime> next_deadline() const override { return waiting_.next(); }

  // Called for each existing task when this manager becomes the leader. Tasks that are only kept as
  // history aren't queued for trimming, because there may be millions. A slot's history is trimmed
  // when its next task ends.
  void load_task(const store::View& view, const store::Row<Task>& task) override {
    on_task(view, {nullptr, task});
    const bool is_history = task->desired == TaskState::shutdown && task->node;
    if (stopped_.erase(task->id) != 0 && !is_history) inherited_.defer(task->id);
  }

  // When a node is down or removed, its tasks can't report that they have stopped. Wakes the tasks
  // that are waiting for them to stop.
  void on_node(const store::View& view, const Change<model::Node>& change) override {
    if (change.after && !change.after->is_down()) return;
    const model::NodeId id = change.row().id;
    view.each_task_of_node(id, [&](const store::Row<Task>& task) {
      waiting_.over(task->id);
      // An ended task is kept until its node reports that its network interface is gone. A down
      // node won't report that, so check again whether the task can be erased.
      if (task->ended() && task->status.reserves_addresses && task->addresses.empty())
        stopped_.insert(task->id);
    });
  }

  void on_task(const store::View& view, const Change<Task>& change) override {
    const auto& [before, after] = change;
    const bool newly_unwanted =
        after && !after->wanted() && !(before && before->desired == after->desired);
    // Recheck the tasks that wait for this task to stop. If it has ended, they may start now. If it
    // was only just told to stop, they get a deadline, after which they start anyway.
    if (newly_unwanted || (before && (!after || after->ended() || after->is_fenced))) {
      waiting_.over(change.row().id);
    }
    if (!after) {
      waiting_.erase(before->id);
      stopped_.erase(before->id);
      return;
    }
    if (after->desired != TaskState::ready || !after->start_at) {
      waiting_.erase(after->id);
    } else if (!before || before->start_at != after->start_at ||
               before->start_after != after->start_after) {
      waiting_.set(after->id, after->start_at, after->start_after);
    }
    const bool newly_ended = after->ended() && !(before && before->ended());
    const bool released = after->ended() && before &&
                          (before->addresses != after->addresses ||
                           before->status.reserves_addresses != after->status.reserves_addresses);
    if (newly_ended || newly_unwanted || released || (after->is_fenced && !after->wanted()))
      stopped_.insert(after->id);
    if (before && before->status.state != TaskState::running &&
        after->status.state == TaskState::running)
      recheck_history(view, *after);
  }

  void decide(store::Draft& draft, model::WallTime now, Batch& batch) override {
    release_due(draft, now, batch);
    inherited_.work_off(draft, batch, [&](model::TaskId id, store::Budget& budget) {
      budget.charge(store::kReadsPerWrite * draft.weight_of(id));
      stopped_.insert(id);
      return true;
    });
    for (const model::TaskId id : std::exchange(stopped_, {})) {
      if (const store::Row<Task> task = draft.task(id)) settle(draft, *task, now);
    }
  }

 private:
  // Even with a history limit of 0, a slot that runs nothing keeps its last task. That task can go
  // now that `started` runs in its slot.
  void recheck_history(const store::View& view, const Task& started) {
    const store::Row<model::Cluster> cluster = view.cluster();
    if (!cluster || cluster->spec.task_history_limit != 0) return;
    for (const store::Row<Task>& task : view.tasks_of_slot(started.service, started.slot)) {
      if (task->ended() && !task->wanted()) stopped_.insert(task->id);
    }
  }

  void release_due(store::Draft& draft, model::WallTime now, Batch& batch) {
    for (const model::TaskId id : waiting_.due(draft, now, batch.deadlines)) {
      const store::Row<Task> task = draft.task(id);
      if (task && task->ended() && task->start_at > now) continue;
      waiting_.erase(id);
      if (!task) continue;
      if (task->ended()) {
        stopped_.insert(id);
      } else if (const auto wait = orchestrator::release_if_due(draft, *task, now)) {
        waiting_.set(id, wait->until, wait->after);
      }
    }
  }

  void settle(store::Draft& draft, const Task& task, model::WallTime now) {
    if (task.wanted()) {
      if (!task.ended()) return;
      if (task.start_at > now) {
        // The task failed while preparing, before its restart delay was over. Replace it only at
        // `start_at`, or its successors would fail in a tight loop (say, on a missing image).
        waiting_.set(task.id, task.start_at);
      } else {
        orchestrator::restart(draft, task, orchestrator::RestartCause::ended, now, ids_);
      }
    } else if (task.desired == TaskState::remove) {
      if (orchestrator::may_erase(draft, task)) draft.erase(task.id);
    } else if (!task.node) {
      draft.erase(task.id);  // never ran, so keep no history
    } else if (!draft.service(task.service)) {
      orchestrator::remove_task(draft, task);
    } else {
      orchestrator::trim_history(draft, task.service, task.slot);
    }
  }

  model::IdSource& ids_;
  std::set<model::TaskId> stopped_;  // tasks that have ended, or aren't wanted any more
  DueSet<model::TaskId> inherited_;  // stopped tasks from before this leader began
  Deadlines waiting_;                // tasks that wait in READY
};

}  // namespace

std::unique_ptr<Module> make_restarts(model::IdSource& ids) {
  return std::make_unique<Restarts>(ids);
}

}  // namespace skep::planner
