// The rolling update: replaces a service's tasks with tasks of its current spec, a few slots at a
// time.
//
// A slot's next task is created and prepared (placed, image pulled, container created) while the
// old one still runs. Then they swap. With *stop-first*, the old task is stopped and the next one
// starts after it exits. With *start-first*, the next one starts immediately and the old one is
// stopped once it is running. So an image that can't be pulled costs no replica in either order.
// Docker stops the old task first and pulls afterwards (docs/decisions/0016).
//
// All state is read from the rows: which slots still have an outdated task, which are in progress
// (their new task has not yet run for the delay), and how many new tasks have failed. A new leader
// therefore resumes where the last one stopped, at the same pace.
//
// States, messages and failure counting match Docker. We add two rules. A new task that isn't
// running by the progress deadline counts as failed, so no update hangs forever. If there is no
// room for two tasks, the next one is prepared on the old one's node and starts after the old one
// exits, regardless of the order.
//
// The rules: docs/semantics.md#rolling-updates
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <vector>

#include "core/model/id_source.hpp"
#include "core/store/draft.hpp"

namespace skep::update {

// A task that terminated while it was still wanted.
struct Failure {
  model::TaskId task;
  std::optional<model::Nanoseconds> ran_for;  // nullopt: it never ran
};

// The events that trigger the next check of the service.
struct Watch {
  bool tasks = false;                   // check again when its tasks change
  std::optional<model::WallTime> time;  // check again by this time
};

// Advances a service's update as far as currently possible. `failures` are those since the last
// call. The service must exist.
Watch advance(store::Draft& draft, model::ServiceId service, const std::vector<Failure>& failures,
              model::WallTime now, model::IdSource& ids);

}  // namespace skep::update
