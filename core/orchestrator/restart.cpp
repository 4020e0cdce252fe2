// Decides which terminated tasks get a successor, when it starts, and how much history is kept.
// SPDX-License-Identifier: Apache-2.0
#include "core/orchestrator/restart.hpp"

#include <algorithm>

#include "core/data/where.hpp"
#include "core/model/spec_parts.hpp"
#include "core/orchestrator/share_writers.hpp"
#include "core/orchestrator/versions.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/project_folders.hpp"
#include "core/store/releases.hpp"
#include "core/store/volumes.hpp"

namespace skep::orchestrator {
namespace {

using model::RestartCondition;
using model::RestartPolicy;
using model::Task;
using model::TaskState;

RestartPolicy policy_of(const store::View& view, const Task& task) {
  const store::Row<model::ServiceSpec> spec = view.spec_of(task);
  return spec && spec->task.restart ? *spec->task.restart : RestartPolicy{};
}

// A label or the removal of a node may end the wait for a share's writer.
constexpr std::chrono::seconds kWriterCheckPeriod{5};
// The verdict on a deploy counts a slot's failures, up to this many (core/update/standing.hpp).
constexpr int64_t kJudgedTasks = 3;

bool is_judged(const store::View& view, model::ServiceId id) {
  const store::Row<model::Service> service = view.service(id);
  const store::Row<model::ServiceSpec> spec = service ? view.spec_of(*service) : nullptr;
  const auto revision =
      spec ? store::newest_revision(view, model::stack_name(spec->labels)) : nullptr;
  return revision && (revision->deploy.outcome == model::Deploy::Outcome::running ||
                      spec->settings.rollback_within.count() > 0);
}

// Whether the task belongs to a job's current run and has completed successfully.
bool completes_slot(const store::View& view, const Task& task) {
  if (task.status.state != TaskState::complete) return false;
  const store::Row<model::Service> service = view.service(task.service);
  return service && service->job && model::of_current_run(*service, task);
}

// Whether the task belongs to a job with the restart condition `none`. Such a job's work may not be
// safe to begin twice.
bool runs_at_most_once(const store::View& view, const Task& task) {
  const store::Row<model::Service> service = view.service(task.service);
  return service && service->job && policy_of(view, task).condition == RestartCondition::none;
}

bool node_gone(const store::View& view, const Task& task) {
  return task.node && store::is_silent(view, task.node);
}

// Whether the task, or the one that it has replaced, may have written to a volume or a folder that
// only its node has.
bool has_local_data(const store::View& view, const Task& task) {
  const model::TaskStatus& status = task.status;
  if (status.state < TaskState::starting) return task.returns_to == task.node;
  const auto is_local = [&](const model::Mount& mount) {
    if (std::ranges::count(status.nonlocal_volumes, mount.source) > 0 ||
        model::is_unwritten(status, mount.source))
      return false;
    if (mount.type == model::MountType::bind) return !mount.read_only && !status.binds_files_only;
    return data::may_be_local(view, mount) && !store::volume_named(view, mount.source);
  };
  return !status.anonymous_volumes.empty() ||
         std::ranges::any_of(view.spec_of(task)->task.container.mounts, is_local);
}

// Counts the slot's restarts: all its tasks of this spec version except the first. If the policy
// has a window, only tasks created within that window before `newest` terminated count.
uint64_t restarts_so_far(const store::View& view, const Task& newest, const RestartPolicy& policy,
                         model::WallTime now) {
  uint64_t made = 0;
  uint64_t young = 0;
  const model::WallTime end = newest.ended() ? newest.status.applied_at : now;
  for (const store::Row<Task>& task : view.tasks_of_slot(newest.service, newest.slot)) {
    if (task->spec_version != newest.spec_version) continue;
    if (task->id != newest.id && (was_interrupted(*task) || task->stops_for.rebalance)) continue;
    ++made;
    const model::WallTime born = task->meta.created_at ? task->meta.created_at : now;
    if (end - born < policy.window) ++young;
  }
  const uint64_t restarts = made == 0 ? 0 : made - 1;
  return policy.window.count() > 0 ? std::min(restarts, young) : restarts;
}

// Whether the slot already has a replacement for `task`, as after a rolling update or a drain.
bool has_successor(const store::View& view, const Task& task) {
  const std::vector<store::Row<Task>> tasks = view.tasks_of_slot(task.service, task.slot);
  return std::ranges::any_of(tasks, [&](const store::Row<Task>& other) {
    return other->id != task.id && other->wanted() && !other->ended() &&
           other->spec_version >= task.spec_version;
  });
}

// Whether the slot of `task` needs a new task to follow it. It doesn't if, for example, it has one
// already or its job is complete. The restart policy isn't considered here.
bool needs_successor(const store::View& view, const model::Service& service, const Task& task,
                     RestartCause cause) {
  const bool keeps_place =
      cause == RestartCause::suspended && !node_gone(view, task) &&
      model::node_fit(*view.spec_of(service), *view.node(task.node)) == model::NodeFit::hold;
  if ((!keeps_place && !is_open(view, service, task.slot)) || !model::of_current_run(service, task))
    return false;
  const auto done = [&](const store::Row<Task>& other) { return completes_slot(view, *other); };
  if (service.job && std::ranges::any_of(view.tasks_of_slot(task.service, task.slot), done)) {
    return false;
  }
  return !has_successor(view, task);
}

// Whether the failure of `task` only repeats that of its predecessor: both have the same spec, and
// `task` has failed soon after it was created.
bool repeats_failure(const store::View& view, const Task& task) {
  if (task.status.applied_at - task.meta.created_at > model::kRepeatedFailureWithin) return false;
  store::Row<Task> before;
  view.each_task_of_slot(task.service, task.slot, [&](const store::Row<Task>& other) {
    if (other->id != task.id && other->ended() &&
        (!before || before->status.applied_at < other->status.applied_at))
      before = other;
  });
  return before && before->status.state == TaskState::failed &&
         view.spec_of(*before)->task == view.spec_of(task)->task;
}

// How long the node may take to stop the task and report it.
model::Nanoseconds longest_stop(const store::View& view, const Task& task) {
  const store::Row<model::ServiceSpec> spec = view.spec_of(task);
  const model::Nanoseconds grace =
      spec ? spec->task.container.stop_grace_period.value_or(model::Nanoseconds(0))
           : model::Nanoseconds(0);
  const model::Nanoseconds drain = spec ? spec->settings.drain_time : model::kDrainDefault;
  // A stopping task first gets no new connections for its drain time, and then has its stop grace
  // period to exit. Wait for both, plus a margin of kOldTaskWaitMax / 2. The margin already covers
  // the default drain time, so only the difference from that default is added.
  return std::max(kOldTaskWaitMax, drain - model::kDrainDefault + grace + kOldTaskWaitMax / 2);
}

}  // namespace

Task make_task(const model::Service& service, model::Slot slot, model::TaskId id,
               model::WallTime now) {
  Task task;
  task.id = id;
  task.service = service.id;
  task.service_name = service.name;
  task.slot = slot;
  task.spec_version = service.spec_version;
  task.desired = TaskState::running;
  task.status.state = TaskState::pending;
  task.status.timestamp = now;
  task.status.applied_at = now;
  task.status.message = "pending task scheduling";
  return task;
}

Task make_next_task(const store::View& view, const model::Service& service, model::Slot slot,
                    const Task* before, model::TaskId id, model::WallTime now) {
  Task next = make_task(service, slot, id, now);
  const std::optional<uint64_t> version = version_for(view, service, slot, before);
  if (!version) return next;
  next.spec_version = *version;
  // A task with made_for.restart set doesn't wait for the services that it depends on, and uses the
  // node's copy of the image without asking the registry. For the current spec, that is safe only
  // if an earlier task of the same spec has already obtained the image.
  const bool had_image = before && (before->made_for.restart || before->status.container);
  next.made_for.restart = model::keeps_old_version(service) ||
                          (had_image && view.spec_of(*before)->task == view.spec_of(service)->task);
  if (before && before->spec_version == next.spec_version) {
    const bool has_listened = !before->status.listening_ports.empty();
    next.former_ports = has_listened ? before->status.listening_ports : before->former_ports;
    if (!has_listened) next.served_ports = before->served_ports;
  }
  return next;
}

void wait_for(Task* next, const Task& before, model::WallTime now) {
  next->desired = TaskState::ready;
  next->start_at = now;
  next->start_after = before.id;
}

bool presumed_stopped(const store::View& view, const Task& task) {
  return task.ended() || !task.node ||
         (!task.wanted() && node_gone(view, task) && !may_still_write(view, task));
}

bool may_erase(const store::View& view, const Task& task) {
  // Its service's next task must be able to wait for it.
  if (node_gone(view, task) && may_still_write(view, task)) return false;
  return node_gone(view, task) || (!task.status.reserves_addresses && presumed_stopped(view, task));
}

bool is_open(const store::View& view, const model::Service& service, model::Slot slot) {
  if (!slot.node) return true;
  const store::Row<model::Node> node = view.node(slot.node);
  return node && model::node_fit(*view.spec_of(service), *node) == model::NodeFit::run;
}

bool must_leave_node(const store::View& view, const Task& task) {
  const store::Row<model::Node> node = view.node(task.node);
  if (!node) return false;
  if (node->is_drained() || node->is_shutting_down()) {
    const store::Row<model::Service> service = view.service(task.service);
    return !service || !view.spec_of(*service)->settings.stays_on_drain;
  }
  if (node->spec.availability == model::NodeAvailability::pause) return false;
  return !task.slot.node && model::node_fit(*view.spec_of(task), *node) == model::NodeFit::stop;
}

bool was_interrupted(const Task& task) {
  if (task.status.interrupted) return true;
  return task.slot.node && !task.wanted() &&
         (!task.ended() || task.status.state == TaskState::shutdown);
}

bool awaits_last_report(const store::View& view, const Task& task) {
  return task.status.interrupted && !task.ended() && !task.gave_up && runs_at_most_once(view, task);
}

bool may_restart(const store::View& view, const Task& newest, model::WallTime now) {
  if (newest.gave_up) return false;
  const RestartPolicy policy = policy_of(view, newest);
  if (newest.status.interrupted) {
    // Only the node's last report proves that the task never began: until then, the report of its
    // start may be on the way.
    const bool never_began = newest.status.state == TaskState::shutdown && !newest.status.container;
    return never_began || !runs_at_most_once(view, newest);
  }
  switch (policy.condition) {
    case RestartCondition::none:
      // Its node has stopped the program for a failed check, so the program hasn't ended the service.
      if (!newest.status.is_unhealthy() || runs_at_most_once(view, newest)) return false;
      break;
    case RestartCondition::on_failure:
      if (newest.status.state == TaskState::complete) return false;
      break;
    case RestartCondition::any:
      break;
  }
  return model::attempts_limit(policy) == 0 ||
         restarts_so_far(view, newest, policy, now) < policy.max_attempts;
}

// Picks the task that decides whether the slot may restart. A task that an update stopped ranks
// last even if it is newer, because the restart policy is about tasks that ended by themselves.
const Task& newest(const std::vector<store::Row<Task>>& slot) {
  return **std::ranges::max_element(slot, {}, [](const store::Row<Task>& task) {
    return std::tuple(!task->stops_for.successor, task->gave_up, task->status.applied_at, task->id);
  });
}

void stop(store::Draft& draft, const Task& task, model::WallTime now) {
  Task stopped = task;
  stopped.desired = TaskState::shutdown;
  stopped.start_at = {};
  stopped.start_after = {};
  const store::Row<model::Node> node = draft.node(task.node);
  stopped.status.interrupted |= node && node->is_shutting_down() && !task.ended();
  draft.put(std::move(stopped));
  for (const store::Row<Task>& other : draft.tasks_of_slot(task.service, task.slot)) {
    const bool waits = other->start_after == task.id && other->start_at < now;
    // `other` ended with no restart allowed (gave_up), but an update has since put `task` into the
    // slot. Clear the flag, because it no longer describes the slot.
    const bool is_superseded = other->gave_up && !task.stops_for.successor;
    if (!waits && !is_superseded) continue;
    Task changed = *other;
    if (waits) changed.start_at = now;
    changed.gave_up = false;
    draft.put(std::move(changed));
  }
}

void stop_for_successor(store::Draft& draft, Task task, model::WallTime now) {
  task.stops_for.successor = true;
  stop(draft, task, now);
}

void restart(store::Draft& draft, const Task& task, RestartCause cause, model::WallTime now,
             model::IdSource& ids) {
  Task stopping = task;
  stopping.is_first_failure =
      task.status.state == TaskState::failed && !repeats_failure(draft, task);
  stop(draft, stopping, now);
  const store::Row<Task> old = draft.task(task.id);
  const store::Row<model::Service> service = draft.service(task.service);
  // An update may have made the successor already.
  for (const store::Row<Task>& other : draft.tasks_of_slot(task.service, task.slot)) {
    if (cause != RestartCause::suspended || other->node || !other->wanted()) continue;
    Task waiting = *other;
    waiting.resumes_on = task.node;
    draft.put(std::move(waiting));
  }
  if (!service || !needs_successor(draft, *service, *old, cause)) return;
  if (old->status.state < TaskState::starting && awaits_last_report(draft, *old) &&
      !node_gone(draft, *old))
    return;
  const bool is_only_moved = cause == RestartCause::displaced || cause == RestartCause::suspended ||
                             (cause == RestartCause::node_drained && !service->job);
  if (!is_only_moved && !may_restart(draft, *old, now)) {
    Task last = *old;
    last.gave_up = true;
    draft.put(std::move(last));
    return;
  }

  Task next = make_next_task(draft, *service, task.slot, &task, model::TaskId{ids.next()}, now);
  // If a rolling update created `task`, and its node was lost before the task ran, the replacement
  // counts as part of that update too.
  next.made_for.rollout = task.made_for.rollout && task.spec_version == next.spec_version &&
                          cause != RestartCause::ended && task.status.state < TaskState::running;
  if (cause == RestartCause::suspended) {
    next.resumes_on = task.node;
    next.generic_resources = task.generic_resources;
  }
  model::Nanoseconds delay{0};
  if (cause == RestartCause::ended) {
    delay = policy_of(draft, task).delay.value_or(kRestartDelayDefault);
  }
  if (old->status.interrupted) {
    // Shorten the restart delay after a node shutdown, but don't drop it. Otherwise a node that
    // reports every task as interrupted by a shutdown could cause a tight restart loop.
    delay = std::min(delay, kRestartDelayDefault);
    // The new task returns to this node if the slot has data there. Check the slot's earlier tasks
    // too, because `task` may not have started yet, as during a restart delay.
    draft.each_task_of_slot(task.service, task.slot, [&](const store::Row<Task>& one) {
      if (!task.slot.node && one->node == task.node && has_local_data(draft, *one))
        next.returns_to = task.node;
    });
  }
  // If the old task's own restart delay hasn't passed yet, its replacement waits for that too.
  const model::WallTime start_at = std::max(now + delay, task.start_at);
  // The new task must wait for any predecessor that may still be running. If the replaced task was
  // held in READY, it never ran, so wait for that task's own predecessor instead.
  const model::TaskId maybe_running = task.desired == TaskState::ready ? task.start_after : old->id;
  const store::Row<Task> before = maybe_running ? draft.task(maybe_running) : nullptr;
  const bool must_wait = before && !presumed_stopped(draft, *before);
  if (start_at > now || must_wait) {
    next.desired = TaskState::ready;
    next.start_at = start_at;
    if (must_wait) next.start_after = maybe_running;
  }
  draft.put(next);
  trim_history(draft, task.service, task.slot);
}

std::optional<Wait> release_if_due(store::Draft& draft, const Task& task, model::WallTime now) {
  if (task.desired != TaskState::ready || !task.start_at || task.ended()) return std::nullopt;
  if (now < task.start_at) return Wait{task.start_at, task.start_after};
  if (const store::Row<Task> writer = writer_before(draft, task))
    return Wait{now + kWriterCheckPeriod, writer->id};
  for (const store::Row<Task>& before : draft.tasks_of_slot(task.service, task.slot)) {
    // A replica that goes back to its data may find an even older task still stopping on that data.
    const bool has_its_volumes =
        !before->wanted() && before->node == task.node && !task.expected_volumes.empty();
    if ((before->id != task.start_after && !has_its_volumes) || presumed_stopped(draft, *before))
      continue;
    // The old task hasn't been told to stop yet; a rolling update decides when to stop it.
    if (before->wanted()) return Wait{std::nullopt, before->id};
    const model::WallTime latest = task.start_at + longest_stop(draft, *before);
    if (now < latest) return Wait{latest, before->id};
  }
  Task released = task;
  released.desired = TaskState::running;
  released.start_at = now;
  released.start_after = {};
  draft.put(released);
  return std::nullopt;
}

void trim_history(store::Draft& draft, model::ServiceId service, model::Slot slot) {
  const store::Row<model::Cluster> cluster = draft.cluster();
  int64_t keep = cluster ? cluster->spec.task_history_limit : 5;
  std::vector<store::Row<Task>> over;
  uint64_t wanted_version = 0;
  for (const store::Row<Task>& task : draft.tasks_of_slot(service, slot)) {
    if (task->wanted()) {
      wanted_version = std::max(wanted_version, task->spec_version);
    } else if (presumed_stopped(draft, *task) && !task->stops_for.lost_node) {
      over.push_back(task);
    }
  }
  if (over.empty()) return;
  const RestartPolicy policy = policy_of(draft, *std::ranges::max(over, {}, &Task::spec_version));
  if (keep >= 0 && keep < kJudgedTasks && is_judged(draft, service)) keep = kJudgedTasks;
  if (model::attempts_limit(policy) > 0) keep = static_cast<int64_t>(policy.max_attempts) + 1;
  // Even with a history limit of 0, keep one ended task in two cases. If the slot has ended for
  // good, that task is the only record of it, and the slot would otherwise start again. If an
  // update has tried a new task here while the old task still serves, the update would otherwise
  // try again.
  const bool needed =
      wanted_version == 0 || std::ranges::any_of(over, [&](const store::Row<Task>& task) {
        return task->spec_version > wanted_version;
      });
  if (needed && keep == 0) keep = 1;
  if (keep < 0 || static_cast<int64_t>(over.size()) <= keep) return;
  std::ranges::sort(over, {}, [](const store::Row<Task>& task) {
    return std::tuple(task->gave_up, task->status.applied_at, task->id);
  });
  // While failures go on, the first of them is the last but one to leave the history.
  const auto first = std::find_if(over.rbegin(), over.rend(), [](const store::Row<Task>& task) {
    return task->is_first_failure || task->status.state != TaskState::failed;
  });
  if (first != over.rend() && first != over.rbegin() && (*first)->is_first_failure)
    std::rotate(first.base() - 1, first.base(), over.end() - 1);
  // A rollback knows by this task that it need not repeat the work (core/update/rollback.hpp).
  const auto done = std::find_if(over.rbegin(), over.rend(), [&](const store::Row<Task>& task) {
    return task->status.state == TaskState::complete &&
           policy_of(draft, *task).condition != RestartCondition::any;
  });
  const store::Row<model::Service> owner = draft.service(service);
  for (size_t i = 0; i + static_cast<size_t>(keep) < over.size(); ++i) {
    if (done != over.rend() && *done == over[i] && owner && !owner->job) continue;
    if (may_erase(draft, *over[i]) && !completes_slot(draft, *over[i])) draft.erase(over[i]->id);
  }
}

}  // namespace skep::orchestrator
