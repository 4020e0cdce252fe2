// The rules of a rolling update for one slot: which task is next, and when the old one stops.
//
// A slot's state depends only on its own tasks and their nodes, and is summarised in a few flags
// (enum Mark). rolling.cpp, the only user, keeps the set of slots for each flag, and reads a slot
// again only when it has changed or one of its timers expires.
//
// The rules: docs/reference/semantics.md#rolling-updates
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <optional>
#include <vector>

#include "core/base/ids.hpp"
#include "core/store/draft.hpp"
#include "core/update/match.hpp"

namespace skep::update {

// A sidecar may be the one that listens, and may wait for this service to run.
bool has_sidecars(const store::View& view, const model::Service& service);
// Whether the service's rollout is start-first although its spec names no order.
bool starts_first_by_default(const store::View& view, const model::Service& service);

// The state that all slots share during one Updater::advance(). The references must outlive it.
struct PassContext {
  PassContext(store::Draft& on, model::ServiceId id, model::WallTime time, model::IdSource& source);

  bool is_active() const { return rollout && rollout->is_active(); }
  // Whether this update has yet to take over the slots that an earlier update left half done.
  bool is_adopting() const { return is_active() && rollout->slots == 0; }

  store::Draft& draft;
  store::Row<model::Service> service;
  store::Row<model::ServiceSpec> spec;
  model::WallTime now;
  model::IdSource& ids;
  Match match;
  std::optional<model::Rollout> rollout;  // as the pass will store it
  model::UpdateConfig config;
  model::Nanoseconds deadline;  // how long a new task may take to reach RUNNING
};

enum class Mark : uint8_t {
  canary,  // the slot has or had a canary
  canary_serves,
  stopping,          // a task is being stopped, and will free its resources
  due,               // the slot needs a new task
  idle,              // the slot is due, and no old task serves
  has_old,           // a wanted task has yet to be replaced
  swapping,          // the old task has a successor
  unfinished,        // an earlier update began to replace the slot's task
  down,              // its old task was stopped, and the next one is about to run
  down_if_stopping,  // like `down`, once a stopping task has made room for the next one
  proven,            // the current spec has run for the monitoring period, or done its work
  // These describe the task that this update created:
  busy,     // it has not yet run for the update's delay
  overdue,  // it doesn't run, and is past its deadline
};
inline constexpr size_t kMarks = static_cast<size_t>(Mark::overdue) + 1;

struct SlotFacts {
  void set(Mark mark, bool holds = true) { marks[static_cast<size_t>(mark)] |= holds; }

  std::array<bool, kMarks> marks{};
  bool counts = false;         // the slot takes part in the update
  model::WallTime expires_at;  // when time alone changes the slot; zero: never
  model::WallTime settled_at;  // when this update's task ran or failed
  model::TaskId overdue_task;
};

// What a rolling update does with an old task once its replacement has been created.
enum class Swap : uint8_t {
  stop,     // the old task is stopped now
  keep,     // the old task serves until its slot changes
  queued,   // the old task serves until fewer other slots are down
  no_room,  // the new task fits on no node while the old one runs
};

// Updates one slot. It reads the tasks once, so construct a new one after a call that changes them.
class SlotUpdate {
 public:
  // Reads the slot's tasks. Those that can adopt the service's current spec without being replaced
  // are updated in place to its version.
  SlotUpdate(PassContext& pass, model::Slot slot);

  SlotFacts facts();
  // A quick test of whether to call swap(), which stops the slot's old task once the new one can
  // take over. If false, swap() has nothing to do.
  bool may_swap() const {
    return old_.size() > 1 || (next_ && (!old_.empty() || next_->stops_for.successor));
  }
  // Stops the old task if the new one is ready to take over. `may_go_down` is true if the update's
  // parallelism setting allows one more slot to stop serving.
  Swap swap(bool may_go_down);
  // Takes over a slot whose task an earlier update began to replace. If the new task has failed, it
  // is retried without the restart delay. Further failures count against the current update.
  // Requires: Mark::unfinished.
  void adopt();
  // Begins the slot's update, by creating its replacement task from the service's current spec.
  void begin();

 private:
  using TaskRow = store::Row<model::Task>;

  // Stores a copy of `task` that `edit` has changed, and points `task` at it.
  void change(TaskRow& task, const auto& edit);
  bool starts_first() const;
  void update_in_place(TaskRow& task);
  void pass_on_ports(model::Task& next) const;
  void add(const TaskRow& task);
  void keep_one();
  void hold_back();
  void dismiss(const model::Task& old);
  Swap judge_swap(const model::Task& old, const model::Task& next, bool may_go_down) const;
  void prepare_in_place(const model::Task& old, const model::Task& next);
  bool old_serves() const;
  bool is_unfinished() const;
  bool is_due();
  bool may_try_again();
  bool waits_for_a_node(const model::Task& task) const;
  model::WallTime free_since(const model::Task& task) const;
  bool has_passed(model::WallTime time);
  bool is_overdue(const model::Task& task);
  void mark_down();
  void mark_progress(const model::Task& task);

  PassContext& pass_;
  store::Draft& draft_;
  std::vector<TaskRow> all_;
  TaskRow next_;              // the wanted task with the current spec; null: none yet
  std::vector<TaskRow> old_;  // the wanted tasks that must be replaced
  bool tried_ = false;        // this update created a task here
  SlotFacts facts_;
};

}  // namespace skep::update
