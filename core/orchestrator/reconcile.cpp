// Carries out the plan for a service's slots.
// SPDX-License-Identifier: Apache-2.0
#include "core/orchestrator/reconcile.hpp"

#include <string>

#include "core/model/modes.hpp"
#include "core/model/rollout.hpp"
#include "core/orchestrator/modes.hpp"
#include "core/orchestrator/restart.hpp"

namespace skep::orchestrator {
namespace {

using model::Task;
using model::TaskState;

// Removes the tasks of a job's earlier runs, or all tasks if `service` is null.
void remove_stale_tasks(store::Draft& draft, model::ServiceId id, const model::Service* service) {
  std::vector<store::Row<Task>> stale;
  draft.each_task_of_service(id, [&](const store::Row<Task>& task) {
    if (service == nullptr || !model::of_current_run(*service, *task)) stale.push_back(task);
  });
  for (const store::Row<Task>& task : stale) remove_task(draft, *task);
}

// Whether a vacant slot gets the previous spec. A node's slot doesn't wait for a dependency, because
// the node may be returning from a failure.
bool gets_previous_spec(const model::Service& service, model::Slot slot) {
  return model::has_canary(service) ||
         (model::is_waiting(service) && slot.node && service.previous_spec_version != 0);
}

// Returns the number of new tasks.
size_t reconcile_slots(store::Draft& draft, const model::Service& service, const Slots& slots,
                       model::NodeId only, model::WallTime now, model::IdSource& ids) {
  if (service.job && service.job->skipped) return 0;
  const store::Row<model::ServiceSpec> spec = draft.spec_of(service);
  SKEP_ASSERT(spec != nullptr, "a service's present spec is in the store as long as the service");
  const SlotPlan plan = plan_slots(draft, *spec, slots, only);
  const auto each_task = [&](const std::vector<model::Slot>& chosen, const auto& change) {
    for (const model::Slot slot : chosen) {
      const auto found = slots.find(slot);
      if (found == slots.end()) continue;
      // A change of one task may change another of its slot.
      for (const store::Row<Task>& seen : found->second.tasks) {
        if (const store::Row<Task> task = draft.task(seen->id)) change(*task);
      }
    }
  };
  each_task(plan.hold, [&](const Task& task) {
    if (!task.node) remove_task(draft, task);
  });
  each_task(plan.stop, [&](const Task& task) {
    if (task.wanted()) stop(draft, task, now);
  });
  each_task(plan.remove, [&](const Task& task) { remove_task(draft, task); });
  for (const model::Slot slot : plan.fill) {
    Task task = make_task(service, slot, model::TaskId{ids.next()}, now);
    if (gets_previous_spec(service, slot)) {
      task.spec_version = service.previous_spec_version;
      task.is_restart = true;
    }
    draft.each_task_of_slot(service.id, slot, [&](const store::Row<Task>& before) {
      if (!presumed_stopped(draft, *before)) wait_for(&task, *before, now);
    });
    draft.put(std::move(task));
  }
  return plan.fill.size();
}

// Why the job has failed; empty while a slot is active, or if none has given up.
std::string job_failure(const Slots& slots) {
  size_t failed = 0;
  const Task* example = nullptr;
  for (const auto& [slot, rows] : slots) {
    if (rows.state == SlotState::active) return {};
    if (rows.state == SlotState::given_up && failed++ == 0) example = &newest(rows.tasks);
  }
  if (example == nullptr) return {};
  const TaskState state = example->status.state;
  std::string why = example->status.error;
  if (state != TaskState::failed && state != TaskState::rejected) why = "it had to leave its node";
  if (why.empty()) why = model::task_state_name(state);
  return "job failed in " + std::to_string(failed) + " of " + std::to_string(slots.size()) +
         " slots; " + model::task_name(*example) + ": " + why;
}

// A failed job is shown as a paused update, the only state for which Docker's clients stop waiting.
void record_job(store::Draft& draft, model::Service service, std::string failure,
                model::WallTime now) {
  if (!service.job->last_execution) service.job->last_execution = now;
  service.update_status.reset();
  if (!failure.empty()) {
    service.update_status = model::UpdateStatus{.state = model::UpdateState::paused,
                                                .started_at = service.job->last_execution,
                                                .message = std::move(failure)};
  }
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

void reconcile(store::Draft& draft, model::ServiceId id, model::WallTime now,
               model::IdSource& ids) {
  const store::Row<model::Service> service = draft.service(id);
  if (!service || service->job) remove_stale_tasks(draft, id, service.get());
  if (!service) return;
  const Slots slots = slots_of(draft, *service, {}, now);
  const size_t begun = reconcile_slots(draft, *service, slots, {}, now, ids);
  if (service->job) record_job(draft, *service, begun == 0 ? job_failure(slots) : "", now);
}

void reconcile_node(store::Draft& draft, model::ServiceId id, model::NodeId node,
                    model::WallTime now, model::IdSource& ids) {
  const store::Row<model::Service> service = draft.service(id);
  reconcile_slots(draft, *service, slots_of(draft, *service, node, now), node, now, ids);
}

}  // namespace skep::orchestrator
