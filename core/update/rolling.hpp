// The rolling update: replaces the tasks of one service by tasks of its present spec, a few slots
// at a time.
//
// The next task of a slot is made and prepared (placed, image pulled, container created) while the
// old one still runs. Then the two change places: with *stop-first* the old task is stopped and the
// next one starts when it has ended; with *start-first* the next one starts at once and the old one
// is stopped when it runs. So an image that can't be pulled costs no replica in either order.
// Docker stops the old task first and pulls afterwards (docs/decisions/0016).
//
// Everything is read from the rows: which slots still have an outdated task, which are being
// changed (their new task doesn't run yet, or not for as long as the delay), how many new tasks
// have failed. A new leader therefore goes on where the last one stopped, at the same pace.
//
// States, messages and the counting of failures are Docker's. Two rules are
// our own: a new task that doesn't run within the progress deadline counts as failed, so that no
// update hangs for ever; and where there is no room for two, the next task is prepared on the old
// one's node and starts when that has ended, whatever the order.
//
// The rules: docs/semantics.md#rolling-updates
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <vector>

#include "core/model/id_source.hpp"
#include "core/store/draft.hpp"

namespace skep::update {

// A task that ended though it was wanted.
struct Failure {
  model::TaskId task;
  std::optional<model::Nanoseconds> ran_for;  // nullopt: it never ran
};

// What to watch until the next look at the service.
struct Watch {
  bool tasks = false;                   // its tasks: the update goes on when they change
  std::optional<model::WallTime> time;  // look again then at the latest
};

// Takes the update of a service as far as it can go now. `failures` are those since the last look.
// The service must exist.
Watch advance(store::Draft& draft, model::ServiceId service, const std::vector<Failure>& failures,
              model::WallTime now, model::IdSource& ids);

}  // namespace skep::update
