// One pass over one service: collect the slots, let prepared tasks take over, count failures, start
// more slots, and detect completion.
// SPDX-License-Identifier: Apache-2.0
#include "core/update/rolling.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <string_view>
#include <tuple>

#include "core/model/rollout.hpp"
#include "core/model/validate.hpp"
#include "core/orchestrator/reconcile.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/scheduler/scheduler.hpp"
#include "core/update/match.hpp"
#include "core/update/rollback.hpp"

namespace skep::update {
namespace {

using model::Task;
using model::TaskState;
using model::UpdateFailureAction;
using model::UpdateOrder;
using model::UpdateState;
using TaskRow = store::Row<Task>;

constexpr std::string_view kCompleted = "update completed";
constexpr std::string_view kRollbackCompleted = "rollback completed";

struct SlotTasks {
  std::vector<TaskRow> all;  // as of the start of this pass
  TaskRow next;              // wanted, of the current spec; null: none yet
  std::vector<TaskRow> old;  // wanted, to be replaced
  bool tried = false;        // this update created a task here
};

bool serves(const Task& task) {
  return task.desired == TaskState::running && task.status.state == TaskState::running;
}

bool is_on_drained_node(const store::View& view, const Task& task) {
  const store::Row<model::Node> node = view.node(task.node);
  return node && node->spec.availability == model::NodeAvailability::drain;
}

bool is_rollback(const std::optional<model::UpdateStatus>& status) {
  return status && (status->state == UpdateState::rollback_started ||
                    status->state == UpdateState::rollback_paused);
}

bool is_paused(const std::optional<model::UpdateStatus>& status) {
  return status &&
         (status->state == UpdateState::paused || status->state == UpdateState::rollback_paused);
}

bool is_active(const std::optional<model::UpdateStatus>& status) {
  return status &&
         (status->state == UpdateState::updating || status->state == UpdateState::rollback_started);
}

// A rollback may complete while slots keep their old task. Its settings still apply to those.
model::UpdateConfig config_for(const std::optional<model::UpdateStatus>& status,
                               const model::ServiceSpec& spec) {
  const bool back =
      is_rollback(status) || (status && status->state == UpdateState::rollback_completed);
  return (back ? spec.rollback : spec.update).value_or(model::UpdateConfig{});
}

void earliest(std::optional<model::WallTime>& time, model::WallTime other) {
  if (!time || other < *time) time = other;
}

class UpdatePass {
 public:
  UpdatePass(store::Draft& draft, store::Row<model::Service> service, model::WallTime now,
             model::IdSource& ids)
      : draft_(draft),
        service_(std::move(service)),
        spec_(draft.spec_of(*service_)),
        now_(now),
        ids_(ids),
        match_(draft, *service_),
        status_(service_->update_status),
        config_(config_for(status_, *spec_)),
        deadline_(
            model::progress_deadline(spec_->labels).value_or(model::kProgressDeadlineDefault)) {}

  Watch run(const std::vector<Failure>& failures);

 private:
  void collect_slots();
  void add(const TaskRow& task);
  void keep_one(SlotTasks& slot);
  void hold_back(SlotTasks& slot);
  void let_take_over(SlotTasks& slot);
  void dismiss(const Task& old);
  bool may_stop_old(const Task& old, const Task& next);
  bool may_take_slot_down();

  bool is_slot_down(const SlotTasks& slot, bool adopting);
  bool is_unfinished(const SlotTasks& slot) const;
  bool to_change(const SlotTasks& slot);
  bool may_try_again(const SlotTasks& slot);
  std::vector<const SlotTasks*> due_slots();
  void count_progress();
  bool waits_for_a_node(const SlotTasks& slot, const Task& task) const;
  model::WallTime free_since(const SlotTasks& slot, const Task& task);
  bool is_overdue(const SlotTasks& slot, const Task& task);
  bool failed_too_often(const std::vector<Failure>& failures);
  void apply_failure_action();
  size_t adopt();
  void begin_slots(size_t due_count);
  void begin(const SlotTasks& slot);
  void finish(size_t stuck);
  void await_promotion();
  void end_rebalance(std::string message);
  void recheck_reached(size_t due_count);
  bool keeps_running();
  void store_status();

  store::Draft& draft_;
  store::Row<model::Service> service_;
  store::Row<model::ServiceSpec> spec_;
  model::WallTime now_;
  model::IdSource& ids_;
  Match match_;
  std::optional<model::UpdateStatus> status_;
  model::UpdateConfig config_;
  model::Nanoseconds deadline_;

  std::map<model::Slot, SlotTasks> slots_;
  std::set<model::Slot> canaries_;  // the slots that have or had a canary
  size_t slots_down_ = 0;  // slots whose old task was stopped and whose next isn't running yet
  bool stopping_ = false;  // a task of the service is being stopped, and will free its room
  Watch watch_;
  // These describe the tasks that this update created:
  size_t busy_ = 0;                     // have not yet run for the delay
  size_t unplaced_ = 0;                 // awaiting a node, in non-serving slots
  std::vector<model::TaskId> overdue_;  // not running and past their deadline
  model::WallTime last_settled_;        // when the newest of the others ran or failed
  std::optional<model::TaskId> last_failed_;
};

void UpdatePass::collect_slots() {
  std::vector<TaskRow> tasks;
  draft_.each_task_of_service(service_->id, [&](const TaskRow& task) {
    if (task->desired != TaskState::remove) tasks.push_back(task);
    if (model::is_canary(*service_, *task)) canaries_.insert(task->slot);
    stopping_ = stopping_ || (!task->wanted() && !orchestrator::presumed_stopped(draft_, *task));
  });
  for (const TaskRow& task : tasks) add(task);
  // A node that gets no new tasks is updated when it does again. A swap that has begun is finished.
  std::erase_if(slots_, [this](const auto& entry) {
    return !entry.second.next && !orchestrator::is_open(draft_, *service_, entry.first);
  });
}

void UpdatePass::add(const TaskRow& row) {
  TaskRow task = row;
  const bool nowhere = !task->node && task->status.state <= TaskState::pending;
  const bool other_version = task->spec_version != service_->spec_version;
  // An unplaced task can adopt the current spec immediately, even if the update is paused. The old
  // spec may be why it found no node.
  const bool follows = nowhere && model::may_adopt_spec(*service_, *task) &&
                       match_.judge(*task) != Match::Verdict::current;
  const bool takes_over = other_version && match_.judge(*task) == Match::Verdict::takes_over;
  if (task->wanted() && (follows || takes_over)) {
    Task changed = *task;
    changed.spec_version = service_->spec_version;
    if (nowhere) changed.status.error.clear();  // the error referred to the old spec
    draft_.put(std::move(changed));
    task = draft_.task(row->id);
  }
  if (task->must_move && task->wanted() && !model::is_rebalancing(*service_)) {
    Task stays = *task;
    stays.must_move = false;
    draft_.put(std::move(stays));
    task = draft_.task(row->id);
  }
  SlotTasks& slot = slots_[task->slot];
  slot.all.push_back(task);
  const bool outdated = match_.outdated(*task);
  if (!outdated && task->by_update && status_ && !orchestrator::was_interrupted(*task) &&
      (!task->meta.created_at || task->meta.created_at >= status_->started_at)) {
    slot.tried = true;
  }
  if (!task->wanted()) return;
  if (outdated) {
    slot.old.push_back(task);
  } else if (!slot.next) {
    slot.next = task;
  } else {
    // Of two up-to-date tasks, keep the one that may stay on its node, then the serving one, then
    // the newer one.
    const auto rank = [this](const Task& t) {
      return std::tuple(!is_on_drained_node(draft_, t), serves(t), !t.ended(), t.spec_version,
                        t.id);
    };
    const bool newer = rank(*task) > rank(*slot.next);
    slot.old.push_back(newer ? slot.next : task);
    if (newer) slot.next = task;
  }
}

// Whether one more slot may stop serving until its next task runs. Tasks that failed at first (say,
// during a registry outage) may all become ready at the same moment.
bool UpdatePass::may_take_slot_down() {
  return config_.parallelism == 0 || slots_down_ < config_.parallelism;
}

// Whether a task of this slot is being stopped, and holds its reservation until it has ended.
bool frees_room_soon(const store::View& view, const Task& next) {
  bool soon = false;
  view.each_task_of_slot(next.service, next.slot, [&](const TaskRow& task) {
    soon = soon || (!task->wanted() && !orchestrator::presumed_stopped(view, *task));
  });
  return soon;
}

// Whether the old task may be stopped now. A task that isn't serving always may.
bool UpdatePass::may_stop_old(const Task& old, const Task& next) {
  if (!serves(old)) return true;
  if (next.start_at > now_) {
    earliest(watch_.time, next.start_at);
    return false;
  }
  if (is_paused(status_)) {
    // While paused, stop a serving task only after its successor has run for the monitoring period.
    const model::WallTime proven = next.status.applied_at + config_.monitor;
    if (!serves(next) || proven <= now_) return serves(next);
    earliest(watch_.time, proven);
    return false;
  }
  if (next.status.state >= TaskState::running) return true;
  // A task that waits for the old one was created for stop-first. Any other starts on its own,
  // regardless of the current order.
  const bool held = next.desired == TaskState::ready && next.start_after == old.id;
  if (next.status.state >= TaskState::ready) {
    // A silent node can't stop the old task, so the new one would run beside it.
    const bool silent = draft_.node(old.node)->status.state == model::NodeState::down;
    if (!held || silent || !may_take_slot_down()) return false;
    ++slots_down_;
    return true;
  }
  const bool no_node = !next.node && !next.status.error.empty();
  if (!no_node || frees_room_soon(draft_, next)) return false;
  if (scheduler::share_place(draft_, old, next, now_) && !held && is_active(status_) &&
      !model::is_waiting(*service_) && !model::is_rebalancing(*service_)) {
    status_->message = "update in progress; slot " + next.slot.str() +
                       " has no room for two tasks, so the old one is stopped first";
  }
  return false;
}

// A task that was held back never ran. Remove it so that it doesn't crowd out real history.
void UpdatePass::dismiss(const Task& old) {
  if (old.desired == TaskState::ready) {
    orchestrator::remove_task(draft_, old);
  } else {
    Task leaving = old;
    leaving.outgoing = true;
    orchestrator::stop(draft_, leaving, now_);
  }
}

// Overlapping updates can leave several outdated tasks in a slot. Keeps one to serve meanwhile.
void UpdatePass::keep_one(SlotTasks& slot) {
  if (slot.old.size() < 2) return;
  // A drain is replacing one with the other, and will stop the first itself.
  const auto leaves = [this](const TaskRow& task) { return is_on_drained_node(draft_, *task); };
  if (model::keeps_old_version(*service_) && !slot.next && std::ranges::any_of(slot.old, leaves))
    return;
  const auto kept =
      std::max_element(slot.old.begin(), slot.old.end(), [](const TaskRow& a, const TaskRow& b) {
        return std::tuple(serves(*a), a->spec_version, a->id) <
               std::tuple(serves(*b), b->spec_version, b->id);
      });
  std::iter_swap(slot.old.begin(), kept);
  for (size_t i = 1; i < slot.old.size(); ++i) dismiss(*slot.old[i]);
  slot.old.resize(1);
}

// The retry of a failed task uses the current order. After a switch to stop-first, it gets the
// resources that the old task was holding.
void UpdatePass::hold_back(SlotTasks& slot) {
  const bool by_itself = slot.next->desired == TaskState::ready && !slot.next->start_after;
  if (config_.order != UpdateOrder::stop_first || !by_itself) return;
  if (slot.old.empty() || !serves(*slot.old.front())) return;
  Task next = *draft_.task(slot.next->id);
  next.start_after = slot.old.front()->id;
  draft_.put(std::move(next));
  slot.next = draft_.task(slot.next->id);
}

void UpdatePass::let_take_over(SlotTasks& slot) {
  // Beside a held task, the old one would get no restart.
  if (slot.next && !slot.old.empty() && model::is_held(*service_, *slot.next))
    orchestrator::remove_task(draft_, *std::exchange(slot.next, nullptr));
  keep_one(slot);
  if (!slot.next) return;
  if (slot.next->outgoing) {  // the spec reverted to this task's
    Task stays = *slot.next;
    stays.outgoing = false;
    draft_.put(std::move(stays));
    slot.next = draft_.task(slot.next->id);
  }
  hold_back(slot);
  std::erase_if(slot.old, [&](const TaskRow& old) {
    if (!may_stop_old(*old, *slot.next)) return false;
    dismiss(*old);
    return true;
  });
  if (!slot.old.empty()) watch_.tasks = true;
}

// Whether its old task was stopped and the next one is about to run. `adopting`: this pass will call
// adopt(), which ends restart delays.
bool UpdatePass::is_slot_down(const SlotTasks& slot, bool adopting) {
  if (!slot.next || serves(*slot.next)) return false;
  const Task& next = *slot.next;
  const bool adopted = adopting && is_unfinished(slot);
  // A newer update may have replaced the task for which the old one was stopped. If another slot
  // took the room of this one, that slot's old task is about to free its own.
  const bool prepares = is_active(status_) && (next.by_update || adopted) &&
                        (stopping_ || !waits_for_a_node(slot, next)) && !is_overdue(slot, next);
  if (next.status.state < TaskState::ready && !prepares) return false;
  const bool starts = next.start_at <= now_ || adopted;
  const auto is_old = [this](const TaskRow& task) { return match_.outdated(*task); };
  // Without history, an old task leaves no trace once it has ended.
  const store::Row<model::Cluster> cluster = draft_.cluster();
  const bool may_have_had_one = cluster && cluster->spec.task_history_limit == 0;
  return starts && (may_have_had_one || std::ranges::any_of(slot.all, is_old)) &&
         std::ranges::none_of(slot.old, [](const TaskRow& task) { return serves(*task); });
}

// Whether an earlier update started this slot but didn't finish it.
bool UpdatePass::is_unfinished(const SlotTasks& slot) const {
  if (!slot.next) return false;
  const bool older = slot.next->spec_version != service_->spec_version;
  return !slot.old.empty() || (older && !serves(*slot.next));
}

bool UpdatePass::to_change(const SlotTasks& slot) {
  if (slot.next) return false;
  if (!slot.old.empty()) return !slot.tried || may_try_again(slot);
  // No task is wanted: the slot terminated permanently, but runs again if the spec has changed.
  return !slot.tried && match_.outdated(orchestrator::newest(slot.all));
}

// A slot that was tried normally has a next task until the restart policy gives up. But a paused
// node gets no restart, and an old task that returns with its node displaces the next one.
bool UpdatePass::may_try_again(const SlotTasks& slot) {
  std::vector<TaskRow> tries = slot.all;
  std::erase_if(tries, [this](const TaskRow& task) { return match_.outdated(*task); });
  return orchestrator::may_restart(draft_, orchestrator::newest(tries), now_);
}

// The slots that still need a new task.
// A canary that has failed still counts, or a bad version would go through all slots.
std::vector<const SlotTasks*> UpdatePass::due_slots() {
  std::vector<const SlotTasks*> due;
  for (const auto& [key, slot] : slots_) {
    if (to_change(slot)) due.push_back(&slot);
  }
  if (model::has_canary(*service_)) {
    size_t taken = canaries_.size();
    std::erase_if(due, [&](const SlotTasks* slot) {
      return !canaries_.contains(slot->all.front()->slot) && ++taken > status_->canary;
    });
  }
  return due;
}

// When the task began to depend only on its node. Time spent waiting for its predecessor to stop doesn't count. None:
// it is still waiting.
model::WallTime UpdatePass::free_since(const SlotTasks& slot, const Task& task) {
  const model::WallTime made = task.meta.created_at ? task.meta.created_at : now_;
  model::WallTime since = std::max(made, status_->started_at);
  for (const TaskRow& seen : slot.all) {
    const TaskRow other = draft_.task(seen->id);
    if (!other || other->wanted() || other->id == task.id) continue;
    if (task.start_after == other->id && !orchestrator::presumed_stopped(draft_, *other)) return {};
    if (other->ended()) since = std::max(since, other->status.applied_at);
  }
  return since;
}

bool UpdatePass::is_overdue(const SlotTasks& slot, const Task& task) {
  const model::WallTime since = free_since(slot, task);
  return since && since + deadline_ <= now_;
}

// For example, a task that lost its node and finds no other. It waits like any other task and
// doesn't count for or against the update. One that waits for its own slot's room does count.
bool UpdatePass::waits_for_a_node(const SlotTasks& slot, const Task& task) const {
  return !task.node && !task.status.error.empty() && slot.old.empty() &&
         !frees_room_soon(draft_, task);
}

void UpdatePass::count_progress() {
  for (const auto& [key, slot] : slots_) {
    for (const TaskRow& seen : slot.all) {
      const TaskRow task = draft_.task(seen->id);  // it may have been stopped in this pass
      if (!task || !task->by_update || match_.outdated(*task)) continue;
      // A task from an earlier update counts towards this one only if it is wanted again.
      const model::WallTime made = task->meta.created_at ? task->meta.created_at : now_;
      if (!task->wanted() && made < status_->started_at) continue;
      if (task->status.state >= TaskState::running) {
        const model::WallTime free_at = task->status.applied_at + config_.delay;
        last_settled_ = std::max(last_settled_, task->status.applied_at);
        if (free_at > now_) {
          ++busy_;
          earliest(watch_.time, free_at);
        }
      } else if (task->wanted() && waits_for_a_node(slot, *task)) {
        ++unplaced_;
      } else if (task->wanted()) {
        const model::WallTime since = free_since(slot, *task);
        if (since && since + deadline_ <= now_) {
          overdue_.push_back(task->id);
        } else {
          ++busy_;
          if (since) earliest(watch_.time, since + deadline_);
        }
      }
    }
  }
}

bool UpdatePass::failed_too_often(const std::vector<Failure>& failures) {
  const bool moves = model::is_rebalancing(*service_);  // an even spread is worth no failure
  if (config_.failure_action == UpdateFailureAction::proceed && !moves) return false;
  for (const Failure& failure : failures) {
    const TaskRow task = draft_.task(failure.task);
    if (!moves && (!task || !task->by_update || match_.outdated(*task))) continue;
    if (failure.ran_for && *failure.ran_for > config_.monitor) continue;
    const bool may_end =
        spec_->task.restart && spec_->task.restart->condition != model::RestartCondition::any;
    if (may_end && task->status.state == TaskState::complete) continue;  // its work is done
    ++status_->failures;
    last_failed_ = failure.task;
  }
  if (!overdue_.empty()) last_failed_ = overdue_.back();
  if (!last_failed_) return false;
  const double failed = static_cast<double>(status_->failures + overdue_.size());
  const double slots = static_cast<double>(std::max<uint64_t>(status_->slots, 1));
  return moves || failed / slots > config_.max_failure_ratio;
}

void UpdatePass::apply_failure_action() {
  std::string cause = " due to failure or early termination of task " + last_failed_->str();
  if (model::is_rebalancing(*service_)) {
    end_rebalance("rebalance began, but was given up" + cause);
    return store_status();
  }
  const bool rolling_back = is_rollback(status_);
  if (!rolling_back && config_.failure_action == UpdateFailureAction::rollback) {
    model::Service service = *service_;
    service.update_status = status_;
    const Status begun =
        roll_back(draft_, service, Afterwards::nothing, "update rolled back" + cause);
    if (begun) return;
    if (service.previous_spec_version != 0) cause += "; can't roll back: " + begun.error().message;
  }
  status_->state = rolling_back ? UpdateState::rollback_paused : UpdateState::paused;
  status_->message = (rolling_back ? "rollback paused" : "update paused") + cause;
  store_status();
}

// Adopts the slots that the previous update started but didn't finish. Their new tasks are tried
// immediately, and their failures count under the current settings. Returns the number of slots.
size_t UpdatePass::adopt() {
  size_t count = 0;
  for (auto& [key, slot] : slots_) {
    if (!is_unfinished(slot)) continue;
    ++count;
    const TaskRow task = draft_.task(slot.next->id);
    if (task->ended()) {  // and would be tried again after its delay
      orchestrator::stop(draft_, *task, now_);
      slot.next = nullptr;  // with an old task, the slot is now due
      if (slot.old.empty()) {
        begin(slot);
        ++busy_;
      }
      continue;
    }
    // Under start-first, the next task must not wait for the old one to stop, so replace it.
    const auto is_awaited = [&](const TaskRow& old) { return task->start_after == old->id; };
    if (config_.order == UpdateOrder::start_first && std::ranges::any_of(slot.old, is_awaited)) {
      dismiss(*task);
      slot.next = nullptr;
      slot.tried = false;
      continue;
    }
    Task next = *task;
    next.spec_version = service_->spec_version;
    next.by_update = true;
    next.start_at = std::min(next.start_at, now_);
    draft_.put(std::move(next));
  }
  return count;
}

// Non-serving slots go first, since they have nothing to lose.
void UpdatePass::begin_slots(size_t due_count) {
  const size_t at_once =
      config_.parallelism == 0 ? due_count + busy_ : static_cast<size_t>(config_.parallelism);
  if (busy_ >= at_once) return;
  std::vector<const SlotTasks*> due = due_slots();
  const auto serving = std::stable_partition(due.begin(), due.end(), [](const SlotTasks* slot) {
    return std::none_of(slot->old.begin(), slot->old.end(),
                        [](const TaskRow& t) { return serves(*t); });
  });
  const auto idle = static_cast<size_t>(serving - due.begin());
  size_t count = at_once - busy_;
  // If no node accepts these tasks, starting them one at a time would cost a planner round each.
  if (count < idle) count = std::min(idle, count + unplaced_);
  due.resize(std::min(due.size(), count));
  for (const SlotTasks* slot : due) begin(*slot);
}

void UpdatePass::begin(const SlotTasks& slot) {
  if (status_->canary != 0) status_->message = model::kUpdateInProgress;  // it may have stood still
  Task next =
      orchestrator::make_task(*service_, slot.all.front()->slot, model::TaskId{ids_.next()}, now_);
  next.by_update = true;
  next.is_restart = model::is_rebalancing(*service_);
  // Among this slot's tasks that may still be running, prefer to wait for the wanted one.
  TaskRow runs;
  for (const TaskRow& seen : slot.all) {
    const TaskRow task = draft_.task(seen->id);  // it may have been stopped in this pass
    const bool never_started = seen->desired == TaskState::ready;
    if (!task || never_started || orchestrator::presumed_stopped(draft_, *task)) continue;
    if (!runs || task->wanted()) runs = task;
  }
  const bool start_first = config_.order == UpdateOrder::start_first;
  if (runs && !(runs->wanted() && start_first)) orchestrator::wait_for(&next, *runs, now_);
  // With start-first both tasks run side by side, so both count against a per-node replica limit.
  const bool both_count =
      start_first && spec_->task.placement && spec_->task.placement->max_replicas_per_node > 0;
  // The previous update may have used a different order.
  if (runs && runs->wanted() && runs->outgoing == both_count) {
    Task old = *runs;
    old.outgoing = !both_count;
    draft_.put(std::move(old));
  }
  draft_.put(std::move(next));
}

// `stuck` slots keep their old task because the new one keeps failing. After the progress deadline,
// the update completes and reports them.
void UpdatePass::finish(size_t stuck) {
  const bool long_delay = config_.delay >= config_.monitor;
  const model::Nanoseconds watched =
      stuck + slots_down_ > 0
          ? deadline_
          : (long_delay ? config_.delay + std::chrono::seconds(1) : config_.monitor);
  // Wait even if no task had to change: clients that follow a rollback must see it begin, or they
  // report a failure (moby 35312).
  const model::WallTime end = std::max(last_settled_, status_->started_at) + watched;
  if (end > now_) return earliest(watch_.time, end);
  if (model::is_rebalancing(*service_))
    return end_rebalance(stuck == 0 ? "rebalance completed"
                                    : "rebalance ended, but not all tasks moved");
  const bool rolled_back = is_rollback(status_);
  status_->state = rolled_back ? UpdateState::rollback_completed : UpdateState::completed;
  status_->message = rolled_back ? kRollbackCompleted : kCompleted;
  if (stuck > 0) {
    status_->message += ", but " + std::to_string(stuck) + " of " + std::to_string(slots_.size()) +
                        " slots keep their old task: the new one does not start";
  }
  status_->completed_at = now_;
  status_->reached = stuck == 0 && keeps_running();
}

// Says how the canaries are, once they have been watched for the monitoring period.
void UpdatePass::await_promotion() {
  const model::WallTime end = std::max(last_settled_, status_->started_at) + config_.monitor;
  if (end > now_ && !status_->message.starts_with(model::kWaitsForPromotion))
    return earliest(watch_.time, end);
  const auto missing = std::ranges::count_if(canaries_, [this](model::Slot key) {
    const auto slot = slots_.find(key);
    return slot == slots_.end() || !slot->second.next || !serves(*slot->second.next);
  });
  status_->message = std::string(model::kWaitsForPromotion) + ": the new version is in " +
                     std::to_string(canaries_.size()) +
                     (canaries_.size() == 1 ? " slot" : " slots");
  if (missing > 0) status_->message += ", but doesn't run in " + std::to_string(missing);
}

// The next pass lets the tasks stay that have not moved.
void UpdatePass::end_rebalance(std::string message) {
  status_->state = UpdateState::completed;
  status_->message = std::move(message);
  status_->completed_at = now_;
}

// Whether any task of the current spec has run for the monitoring period or completed its slot's
// work.
bool UpdatePass::keeps_running() {
  bool does = false;
  for (const auto& [key, slot] : slots_) {
    for (const TaskRow& task : slot.all) {
      if (match_.outdated(*task)) continue;
      if (task->status.state == TaskState::complete && !slot.next) does = true;
      if (!serves(*task)) continue;
      const model::WallTime proven = task->status.applied_at + config_.monitor;
      if (proven <= now_)
        does = true;
      else
        earliest(watch_.time, proven);
    }
  }
  return does;
}

// An update may complete while slots keep their old task, or before anything ran. If the service
// converges later, the spec still counts as reached.
void UpdatePass::recheck_reached(size_t due_count) {
  if (!status_ || status_->reached) return;
  watch_.tasks = true;
  const bool stuck =
      std::ranges::any_of(slots_, [](const auto& e) { return !e.second.old.empty(); });
  if (due_count > 0 || stuck || status_->canary != 0 || !keeps_running()) return;
  status_->reached = true;
  if (status_->state == UpdateState::completed) status_->message = kCompleted;
  if (status_->state == UpdateState::rollback_completed) status_->message = kRollbackCompleted;
}

void UpdatePass::store_status() {
  model::Service service = *service_;
  service.update_status = status_;
  draft_.put(std::move(service));
}

Watch UpdatePass::run(const std::vector<Failure>& failures) {
  if (is_active(status_) && !status_->started_at) status_->started_at = now_;
  collect_slots();
  size_t count = due_slots().size();
  if (!is_active(status_) && !is_paused(status_) && count > 0) {
    status_ = model::UpdateStatus{};
    status_->started_at = now_;
    status_->message = model::kUpdateInProgress;
    config_ = config_for(status_, *spec_);
  }
  const bool adopting = is_active(status_) && status_->slots == 0;
  slots_down_ = static_cast<size_t>(std::ranges::count_if(
      slots_, [&](const auto& entry) { return is_slot_down(entry.second, adopting); }));
  for (auto& [key, slot] : slots_) let_take_over(slot);
  if (model::is_waiting(*service_)) {
    store_status();
    return {.tasks = true, .time = watch_.time};
  }
  if (!is_active(status_)) {
    recheck_reached(count);
    store_status();
    return watch_;
  }
  if (adopting) {
    // When continuing an earlier update, measure failures against all slots, since the others are
    // already updated.
    status_->slots = adopt() == 0 && count != 0 ? count : slots_.size();
    if (status_->canary != 0) status_->slots = std::min(status_->slots, status_->canary);
    count = due_slots().size();
  }
  count_progress();
  watch_.tasks = true;
  if (failed_too_often(failures)) {
    apply_failure_action();
    return watch_;
  }
  if (count > 0) begin_slots(count);
  if (count == 0 && busy_ == 0 && status_->canary != 0) {
    await_promotion();
  } else if (count == 0 && busy_ == 0) {
    finish(static_cast<size_t>(std::count_if(slots_.begin(), slots_.end(), [](const auto& entry) {
      return !entry.second.old.empty();
    })));
  }
  store_status();
  return watch_;
}

}  // namespace

Watch advance(store::Draft& draft, model::ServiceId id, const std::vector<Failure>& failures,
              model::WallTime now, model::IdSource& ids) {
  return UpdatePass(draft, draft.service(id), now, ids).run(failures);
}

}  // namespace skep::update
