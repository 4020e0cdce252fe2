// The restart supervisor: what becomes of a slot whose task has ended or lost its node.
//
// The old task is retired (desired SHUTDOWN) and, if the restart policy allows, a replacement is
// made in the same slot. The replacement is placed and prepared at once (desired READY) and
// released to RUNNING when its delay is over and the old task can no longer be running. There is no
// delay when the node died or was drained: waiting would only lengthen the outage (Docker waits 5 s
// after a death).
//
// How often a slot has been restarted is not kept anywhere: it is counted from the tasks that the
// history keeps, which is why history keeps max_attempts + 1 of them (trim_history).
//
// The rules: docs/semantics.md#restarts
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <vector>

#include "core/model/id_source.hpp"
#include "core/store/draft.hpp"

namespace skep::orchestrator {

// Docker's defaults and caps.
inline constexpr model::Nanoseconds kRestartDelayDefault = std::chrono::seconds(5);
inline constexpr model::Nanoseconds kOldTaskWaitMax = std::chrono::minutes(1);

enum class RestartCause : uint8_t { ended, node_gone, node_drained };

// A new task for a slot, not yet placed.
model::Task make_task(const model::Service& service, uint64_t slot, model::TaskId id,
                      model::WallTime now);

// Holds a new task of the same slot back until `before` has ended.
void wait_for(model::Task* next, const model::Task& before, model::WallTime now);

// The task that says how a slot ended in which none is wanted. Requires: there is one.
const model::Task& newest(const std::vector<store::Row<model::Task>>& slot);

// Tells a task to stop. One that waits for its end gives it its time from now on.
void stop(store::Draft& draft, const model::Task& task, model::WallTime now);

// True when the policy lets `newest`, which has ended or must end, have a successor.
bool may_restart(const store::View& view, const model::Task& newest, model::WallTime now);

// Retires `task` and makes its successor if the policy allows and a rolling update has not made one
// already. Requires: task.desired <= RUNNING.
void restart(store::Draft& draft, const model::Task& task, RestartCause cause, model::WallTime now,
             model::IdSource& ids);

// What a task that is held back in READY waits for.
struct Wait {
  std::optional<model::WallTime> until;  // nullopt: no time; only the other task counts
  model::TaskId after;                   // or until this one is over or unwanted; none: no task
};

// Lets a task that is held back in READY start if it may; otherwise what it waits for.
std::optional<Wait> release_if_due(store::Draft& draft, const model::Task& task,
                                   model::WallTime now);

// Deletes ended tasks of a slot beyond the history limit, oldest first.
void trim_history(store::Draft& draft, model::ServiceId service, uint64_t slot);

// True when nothing of the task can be running any more, as far as the managers may assume.
bool surely_over(const store::View& view, const model::Task& task);
// Whether its row can go: it is surely over, and no live node still holds its addresses.
bool may_erase(const store::View& view, const model::Task& task);

}  // namespace skep::orchestrator
