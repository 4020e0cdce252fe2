// The rolling update: replaces a service's tasks with tasks of its current spec, a few slots at a
// time.
//
// A slot's next task is created and prepared (placed, image pulled, container created) while the
// old one still runs. Then they swap. With *stop-first*, the old task is stopped and the next one
// starts after it exits. With *start-first*, the next one starts immediately and the old one is
// stopped once it is running. So an image that can't be pulled costs no replica in either order.
// Docker stops the old task first and pulls afterwards.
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
// The rules: docs/reference/semantics.md#rolling-updates
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "core/base/ids.hpp"
#include "core/orchestrator/slot_scan.hpp"
#include "core/store/draft.hpp"
#include "core/update/slot_update.hpp"

namespace skep::update {

// A task that terminated without having been told to stop.
struct Failure {
  model::TaskId task;
  std::optional<model::Nanoseconds> ran_for;  // nullopt: it never ran
};

// Whether the slot has an outdated task, or two tasks that are meant to run. Also true if no task
// of it is meant to run and the service has several spec versions. If this is false for all slots,
// and the Service object hasn't changed, an Updater would have nothing to do.
bool needs_updater(const store::View& view, const model::Service& service, model::Slot slot);

// Drives one service's update. It reads all slots when the update begins, pauses or ends. In
// between, advance() reads only the slots that have changed.
class Updater {
 public:
  // Call when a task of the slot, or such a task's node, has changed.
  void slot_changed(model::Slot slot) { slots_.scan.slot_changed(slot); }
  void task_failed(const Failure& failure) { failures_.push_back(failure); }

  enum class Outcome : uint8_t {
    unfinished,  // the budget ran out
    watching,    // call again when a slot has changed, and at next_deadline()
    over,        // this object is no longer needed
  };
  // Advances the update as far as currently possible. The service must exist.
  Outcome advance(store::Draft& draft, model::ServiceId service, model::WallTime now,
                  model::IdSource& ids, store::Budget& budget);
  std::optional<model::WallTime> next_deadline() const;
  // Whether a slot's new task fits on no node, not even in place of the old task.
  bool lacks_room() const { return !slots_.roomless.empty(); }
  bool lacks_room(model::Slot slot) const { return slots_.roomless.contains(slot); }

 private:
  class Pass;
  using SlotSet = std::set<model::Slot>;

  // The properties of the service that the cached update state of its slots (Summary) depends on.
  // When one changes, the cache is rebuilt from all slots.
  struct Basis {
    uint64_t spec_version = 0;
    bool waiting = false;
    bool keeps_history = false;
    std::optional<model::Rollout> rollout{};  // without its failures and what is only shown
    bool operator==(const Basis&) const = default;
  };

  // The cached update state of all slots. Valid until `basis_` changes.
  struct Summary {
    orchestrator::SlotScan scan;
    std::map<model::Slot, SlotFacts> facts;
    std::array<SlotSet, kMarks> marked;
    std::set<std::pair<model::WallTime, model::Slot>> by_expiry;
    size_t count = 0;  // the slots that take part in the update
    model::WallTime last_settled;
    SlotSet to_swap;   // slots that have changed since their last try
    SlotSet queued;    // slots whose swap waits for another slot to serve again
    SlotSet roomless;  // slots whose swap has found no room
    std::optional<model::Slot> last_adopted;
  };

  Basis basis_;
  Summary slots_;
  std::vector<Failure> failures_;           // not counted yet
  std::optional<model::WallTime> ends_at_;  // the end of the monitoring period after the last slot
};

}  // namespace skep::update
