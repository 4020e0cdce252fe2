// Creates and removes a service's tasks. It first reconciles each slot on its own, and then fills
// or removes slots until the service has the right number.
// SPDX-License-Identifier: Apache-2.0
#include "core/orchestrator/reconcile.hpp"

#include <fmt/core.h>

#include <string>

#include "core/orchestrator/modes.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/rules/modes.hpp"

namespace skep::orchestrator {
namespace {

using model::Task;
using model::TaskState;

// Whether a scheduled job's next run may use the slot. Its tasks of earlier runs then stay as
// history, so that their logs can be read, until trim_history() deletes them.
bool keeps_earlier_runs(const store::View& view, const model::Service& service, model::Slot slot) {
  if (!service.is_scheduled()) return false;
  const auto* job = std::get_if<model::ReplicatedJob>(&view.spec_of(service)->mode);
  return job ? slot.number < job->total_completions : view.node(slot.node) != nullptr;
}

// Removes the slot's tasks that belong to a job's earlier runs, or all tasks if `service` is null.
void remove_stale_tasks(store::Draft& draft, model::ServiceId id, model::Slot slot,
                        const model::Service* service) {
  for (const store::Row<Task>& task : draft.tasks_of_slot(id, slot)) {
    const bool stays = service && (model::of_current_run(*service, *task) ||
                                   (!task->wanted() && keeps_earlier_runs(draft, *service, slot)));
    if (!stays) remove_task(draft, *task);
  }
}

SlotRows fill_slot(store::Draft& draft, const model::Service& service, model::Slot slot,
                   model::WallTime now, model::IdSource& ids) {
  const model::TaskId id{ids.next()};
  Task task = make_next_task(draft, service, slot, nullptr, id, now);
  draft.each_task_of_slot(service.id, slot, [&](const store::Row<Task>& before) {
    if (!presumed_stopped(draft, *before)) wait_for(&task, *before, now);
  });
  draft.put(std::move(task));
  return {{draft.task(id)}, SlotState::active};
}

// Creates, stops or removes the tasks of one slot, regardless of the service's other slots. Returns
// the slot's new state.
SlotRows reconcile_slot(store::Draft& draft, const model::Service& service, model::Slot slot,
                        model::WallTime now, model::IdSource& ids) {
  if (service.job) remove_stale_tasks(draft, service.id, slot, &service);
  SlotRows rows = read_slot(draft, service, slot, now);
  if (service.is_dormant()) return rows;
  const store::Row<model::Node> node = slot.node ? draft.node(slot.node) : nullptr;
  const model::NodeFit fit =
      node ? model::node_fit(*draft.spec_of(service), *node) : model::NodeFit::run;
  if (node && fit == model::NodeFit::run && rows.state == SlotState::vacant)
    return fill_slot(draft, service, slot, now, ids);
  const bool node_is_gone = slot.node && !node;
  // A job's task that was replaced while its node was down may have completed after all. Its
  // replacement is then stopped.
  const bool is_done = rows.state == SlotState::completed && rows.tasks.size() > 1;
  if (fit == model::NodeFit::run && !node_is_gone && !is_done) return rows;
  for (const store::Row<Task>& seen : rows.tasks) {
    const store::Row<Task> task = draft.task(seen->id);  // stopping one task may change another
    if (node_is_gone || (fit == model::NodeFit::hold && !task->node)) {
      remove_task(draft, *task);
    } else if (task->wanted() && (is_done || fit == model::NodeFit::stop)) {
      stop(draft, *task, now);
    }
  }
  rows = read_slot(draft, service, slot, now);
  // A scheduled run can't wait for the node to return, because that would hold up all later runs.
  if (service.is_scheduled() && rows.state == SlotState::vacant && !rows.tasks.empty())
    rows.state = SlotState::given_up;
  return rows;
}

// Why the job has failed. Empty unless all slots have ended and at least one has failed for good.
std::string job_failure(const store::View& view, const model::Service& job, const Census& slots,
                        model::WallTime now) {
  const size_t failed = slots.given_up().size();
  if (slots.active() > 0 || failed == 0) return {};
  const SlotRows rows = read_slot(view, job, *slots.given_up().begin(), now);
  const Task* example = &newest(rows.tasks);
  const TaskState state = example->status.state;
  std::string why = example->status.error();
  if (state != TaskState::failed && state != TaskState::rejected) why = "it had to leave its node";
  if (why.empty()) why = model::task_state_name(state);
  return fmt::format("job failed in {} of {} slots; {}: {}", failed, slots.size(),
                     model::task_name(*example), why);
}

// A failed job is shown as a paused update, the only state for which Docker's clients stop waiting.
void record_job(store::Draft& draft, model::Service service, std::string failure,
                model::WallTime now) {
  if (!service.job->last_execution) service.job->last_execution = now;
  service.rollout.reset();
  if (!failure.empty()) {
    service.rollout = model::Rollout{.phase = model::Rollout::Phase::paused,
                                     .started_at = service.job->last_execution,
                                     .note = std::move(failure)};
  }
  draft.put(std::move(service));
}

// Records the end of a scheduled job's run. A failure isn't shown as a paused update, because it
// would then fail the next deploy.
void end_run(store::Draft& draft, model::Service service, const Census& slots,
             model::WallTime now) {
  const bool ran_nowhere = slots.size() == 0 && model::is_global(draft.spec_of(service)->mode);
  service.job->failure =
      ran_nowhere ? "no node could run it" : job_failure(draft, service, slots, now);
  service.job->idle = true;
  service.wait.reset();
  draft.put(std::move(service));
}

}  // namespace

void remove_task(store::Draft& draft, const Task& task) {
  if (may_erase(draft, task)) {
    draft.erase(task.id);
    return;
  }
  Task leaving = task;
  leaving.desired = TaskState::remove;
  leaving.start_at = {};
  leaving.start_after = {};
  draft.put(leaving);
}

bool Reconciler::advance(store::Draft& draft, model::ServiceId id, model::WallTime now,
                         model::IdSource& ids, store::Budget& budget) {
  const store::Row<model::Service> service = draft.service(id);
  const auto clear = [&](model::Slot slot) { remove_stale_tasks(draft, id, slot, nullptr); };
  if (!service) return scan_.catch_up(draft, id, budget, clear);
  if (service->job && !service->job->idle && !service->job->last_execution)
    record_job(draft, *service, "", now);
  const auto reconcile = [&](model::Slot slot) {
    census_.record(draft, slot, reconcile_slot(draft, *service, slot, now, ids));
  };
  if (!scan_.catch_up(draft, id, budget, reconcile)) return false;
  if (service->is_dormant()) return true;

  const store::Row<model::ServiceSpec> spec = draft.spec_of(*service);
  if (model::is_global(spec->mode) && next_node_) {
    draft.walk_nodes(*std::exchange(next_node_, std::nullopt),
                     [&](const store::Row<model::Node>& node) {
                       if (budget.spent()) next_node_ = node->id;
                       if (next_node_) return false;
                       budget.charge(1);
                       reconcile(node->id);
                       return true;
                     });
    if (next_node_) return false;
  }
  for (;; budget.charge(1)) {
    if (budget.spent()) return false;
    if (const std::optional<model::Slot> vacant = census_.next_to_fill(spec->mode)) {
      census_.record(draft, *vacant, fill_slot(draft, *service, *vacant, now, ids));
    } else if (const std::optional<model::Slot> excess = census_.next_to_remove(spec->mode)) {
      clear(*excess);
      census_.record(draft, *excess, {});
    } else {
      break;
    }
  }
  if (service->is_scheduled()) {
    if (census_.active() == 0) end_run(draft, *draft.service(id), census_, now);
  } else if (service->job) {
    record_job(draft, *service, job_failure(draft, *service, census_, now), now);
  }
  return true;
}

void reconcile_node(store::Draft& draft, model::ServiceId id, model::NodeId node,
                    model::WallTime now, model::IdSource& ids) {
  reconcile_slot(draft, *draft.service(id), node, now, ids);
}

}  // namespace skep::orchestrator
