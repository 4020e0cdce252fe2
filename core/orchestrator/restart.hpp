// The restart supervisor: handles slots whose task has terminated or lost its node.
//
// The old task is retired (desired SHUTDOWN) and, if the restart policy allows, a replacement is
// created in the same slot. The replacement is placed and prepared immediately (desired READY). It
// is released to RUNNING once its delay has passed and the old task can no longer be running. There
// is no delay if the node died or was drained, since waiting would only lengthen the outage (Docker
// waits 5 s after a node dies).
//
// A slot's restart count is not stored. It is derived from the task history, which therefore keeps
// max_attempts + 1 tasks (trim_history). The decision not to restart is stored (Task::gave_up),
// because the history can still change: a returning node may report an older task's end afterwards.
//
// The rules: docs/reference/semantics.md#restarts
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <vector>

#include "core/base/ids.hpp"
#include "core/store/draft.hpp"

namespace skep::orchestrator {

// The default restart delay, and how long a new task waits for the old one to stop; as in Docker.
inline constexpr model::Nanoseconds kRestartDelayDefault = std::chrono::seconds(5);
inline constexpr model::Nanoseconds kOldTaskWaitMax = std::chrono::minutes(1);

enum class RestartCause : uint8_t {
  ended,
  node_gone,
  node_drained,
  displaced,  // the task gets a successor whatever its restart policy says
  suspended,  // the same, and the successor keeps its place on the node (Task::resumes_on)
};

// A new task of the current version for a slot, not yet placed.
model::Task make_task(const model::Service& service, model::Slot slot, model::TaskId id,
                      model::WallTime now);

// Returns a new task that replaces `before`, or fills a vacant slot if `before` is null. Unlike
// make_task(), this may choose an older spec version, as during a canary update (see
// version_for()). If no version may start yet, the task gets the current version, and isn't
// scheduled until that version may start. Requires: `view` has the specs of `service` and of
// `before`.
model::Task make_next_task(const store::View& view, const model::Service& service, model::Slot slot,
                           const model::Task* before, model::TaskId id, model::WallTime now);

// Makes `next`, a new task of the same slot, wait until `before` has ended.
void wait_for(model::Task* next, const model::Task& before, model::WallTime now);

// The slot's latest task, which decides whether a slot with no task left to run may restart.
// Requires: `slot` isn't empty.
const model::Task& newest(const std::vector<store::Row<model::Task>>& slot);

// Tells a task to stop. If its replacement is waiting for it to end (Task::start_after), the time
// limit for that wait counts from `now`. On a node that shuts down, the task is marked as interrupted.
void stop(store::Draft& draft, const model::Task& task, model::WallTime now);

// Like stop(), but marks the task as replaced, so that it doesn't count as having ended by itself.
void stop_for_successor(store::Draft& draft, model::Task task, model::WallTime now);

// Whether the task was interrupted by a shutdown, belongs to a job that must not begin twice, and
// hasn't been reported as ended. That report decides whether its slot gets a new task or has failed.
bool awaits_last_report(const store::View& view, const model::Task& task);

// True if the policy allows a successor for `newest`, which has ended or must end.
bool may_restart(const store::View& view, const model::Task& newest, model::WallTime now);

// Whether the slot may get a new task. False only for a global service or job, while the slot's
// node isn't eligible to run it.
bool is_open(const store::View& view, const model::Service& service, model::Slot slot);

// Whether the task must move off its node. It must if the node is drained or shutting down, unless
// the service has skep.on-drain=stay. It also must if the node is active but doesn't meet the
// placement constraints of the task's own spec. For global services and global jobs, modes.hpp
// checks the constraints instead.
bool must_leave_node(const store::View& view, const model::Task& task);

// Whether the task was stopped by its node's shutdown or, in a global mode, was told to stop for any
// reason. Such a task doesn't count as a restart attempt.
bool was_interrupted(const model::Task& task);

// Stops `task`, and creates its successor. There is no successor if the restart policy forbids it,
// if a global task's node is no longer eligible, or if a rolling update has already created one.
// Requires: task.desired <= RUNNING.
void restart(store::Draft& draft, const model::Task& task, RestartCause cause, model::WallTime now,
             model::IdSource& ids);

// When to check again whether a task in READY may start: at a time, or when another task stops.
struct Wait {
  std::optional<model::WallTime> until;  // nullopt: wait only for the other task
  model::TaskId after;  // or until this task has ended or is unwanted; none: no such task
};

// Lets a task that is held in the desired state READY start, if it has nothing left to wait for.
// Otherwise returns what it is waiting for.
std::optional<Wait> release_if_due(store::Draft& draft, const model::Task& task,
                                   model::WallTime now);

// Deletes a slot's terminated tasks beyond the history limit, oldest first. Keeps a job's
// completed task, which is the record that the slot is done.
void trim_history(store::Draft& draft, model::ServiceId service, model::Slot slot);

// True if the managers may assume that the task is no longer running. A down node alone isn't
// enough: until they tell the task to stop, the managers are waiting for the node to return, and
// the task may well be running. Nor is it ever enough for the only writer of a share.
bool presumed_stopped(const store::View& view, const model::Task& task);
// Whether the task can be deleted from the store. It can if no live node runs the task or still
// holds its IP addresses.
bool may_erase(const store::View& view, const model::Task& task);

}  // namespace skep::orchestrator
