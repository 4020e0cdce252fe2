// Implements a rollout for one slot: classifies its tasks, decides when the old task stops, reports
// the slot's progress, and creates its next task.
// SPDX-License-Identifier: Apache-2.0
#include "core/update/slot_update.hpp"

#include <algorithm>
#include <utility>

#include "core/data/where.hpp"
#include "core/orchestrator/reconcile.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/orchestrator/versions.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/serving.hpp"
#include "core/scheduler/scheduler.hpp"
#include "core/scheduler/volume_nodes.hpp"
#include "core/store/tags.hpp"

namespace skep::update {
namespace {

using model::Task;
using model::TaskState;
using model::UpdateOrder;

bool serves(const Task& task) {
  return task.desired == TaskState::running && task.status.state == TaskState::running;
}

// Whether the task runs, but doesn't listen on a port that its service requires.
bool has_closed_port(const Task& task) {
  return task.status.state == TaskState::running &&
         task.status.conditions.has(model::ConditionKind::required_ports_closed);
}

// The state by which the rollout judges a new task. To an update, a task with a closed port is still
// starting, so that a wrong port doesn't replace all tasks that work. A rollback or a rebalance
// only brings back what ran before, and doesn't wait for the port.
TaskState progress_of(const Task& next, const PassContext& pass) {
  const bool is_unproven =
      pass.rollout && pass.rollout->kind == model::Rollout::Kind::update && !pass.rollout->reached;
  return is_unproven && has_closed_port(next) ? TaskState::starting : next.status.state;
}

// Whether a new task can take over from an old one.
bool is_up(const Task& next, const PassContext& pass) {
  return serves(next) && progress_of(next, pass) == TaskState::running;
}

// Whether `next` waits for `old` to stop, because it was created under stop-first. Any other task
// starts without waiting, even if the update order has changed since.
bool starts_after(const Task& next, const Task& old) {
  return next.desired == TaskState::ready && next.start_after == old.id;
}

// Whether the scheduler found no node for the task, and no stopping task of its slot is about to
// make room. A stopping task keeps its reservation until it has ended.
bool lacks_a_node(const store::View& view, const Task& next) {
  if (next.node || !next.status.conditions.worst()) return false;
  return std::ranges::all_of(view.tasks_of_slot(next.service, next.slot), [&](const auto& task) {
    return task->wanted() || orchestrator::presumed_stopped(view, *task);
  });
}

// Whether all other tasks of the slot have been told to stop.
bool is_alone_in_slot(const store::View& view, const Task& task) {
  return std::ranges::all_of(view.tasks_of_slot(task.service, task.slot), [&](const auto& other) {
    return other->id == task.id || !other->wanted();
  });
}

}  // namespace

bool has_sidecars(const store::View& view, const model::Service& service) {
  return !view.tagged_ids(store::Kind::service, store::tie_tag(model::network_tie(service.name)))
              .empty();
}

bool starts_first_by_default(const store::View& view, const model::Service& service) {
  const auto direction =
      model::is_rollback(service) ? model::Direction::rollback : model::Direction::update;
  return !service.job && model::starts_first_by_default(*view.spec_of(service), direction) &&
         !has_sidecars(view, service);
}

PassContext::PassContext(store::Draft& on, model::ServiceId id, model::WallTime time,
                         model::IdSource& source)
    : draft(on),
      service(on.service(id)),
      spec(on.spec_of(*service)),
      now(time),
      ids(source),
      match(on, *service),
      rollout(service->rollout),
      deadline(spec->settings.progress_deadline) {
  // After a rollback, use the spec's rollback settings instead of its update settings. This holds
  // even once the rollback has completed, because some slots may still have their old task.
  config = (model::is_rollback(*service) ? spec->rollback : spec->update)
               .value_or(model::UpdateConfig{});
  if (starts_first_by_default(on, *service)) config.order = UpdateOrder::start_first;
  if (model::must_stop_first(*spec, data::local_in(on))) config.order = UpdateOrder::stop_first;
}

SlotUpdate::SlotUpdate(PassContext& pass, model::Slot slot) : pass_(pass), draft_(pass.draft) {
  std::vector<TaskRow> tasks;
  draft_.each_task_of_slot(pass_.service->id, slot, [&](const TaskRow& task) {
    if (task->desired != TaskState::remove) tasks.push_back(task);
    facts_.set(Mark::canary, orchestrator::is_canary(*pass_.service, *task));
    facts_.set(Mark::stopping, !task->wanted() && !orchestrator::presumed_stopped(draft_, *task));
  });
  for (TaskRow& task : tasks) {
    if (task->wanted()) update_in_place(task);
    add(task);
  }
  // A global service's slot is tied to one node. While that node accepts no new tasks, the update
  // skips the slot, unless the slot's updated task (`next_`) already exists.
  facts_.counts = next_ || (!all_.empty() && orchestrator::is_open(draft_, *pass_.service, slot));
  if (!facts_.counts) old_.clear();
}

void SlotUpdate::change(TaskRow& task, const auto& edit) {
  Task changed = *draft_.task(task->id);
  edit(changed);
  draft_.put(std::move(changed));
  task = draft_.task(task->id);
}

// The spec doesn't show an image's volumes. The next task would get those of the present one, which may be
// written, or have the files of another image.
bool SlotUpdate::starts_first() const {
  const auto has_files = [&](const TaskRow& task) {
    return !task->ended() && pass_.match.outdated(*task) &&
           (!task->status.anonymous_volumes.empty() ||
            (task->status.has_image_files &&
             draft_.spec_of(*task)->task.container.image != pass_.spec->task.container.image));
  };
  return pass_.config.order == UpdateOrder::start_first &&
         (model::allows_overlap(*pass_.spec) || std::ranges::none_of(all_, has_files));
}

// Moves the task to the current spec version, if that doesn't require replacing it.
void SlotUpdate::update_in_place(TaskRow& task) {
  const Match::Verdict verdict = pass_.match.judge(*task);
  const bool nowhere = !task->node && task->status.state <= TaskState::pending;
  // A task that has no node yet can switch to the current spec immediately, even if the update is
  // paused. Its old spec may be the reason why the scheduler found no node for it.
  const bool follows = nowhere && verdict != Match::Verdict::current &&
                       orchestrator::may_adopt_spec(*pass_.service, *task);
  if (follows || verdict == Match::Verdict::takes_over) {
    change(task, [&](Task& changed) {
      if (serves(changed) && !has_sidecars(draft_, *pass_.service)) {
        // Only a port that has moved needs a look. A program may close the others on purpose.
        const std::vector<uint16_t>& open = changed.status.listening_ports;
        changed.served_ports = model::served_ports(*draft_.spec_of(changed), open, *pass_.spec);
        std::erase_if(changed.served_ports,
                      [&](uint16_t port) { return std::ranges::count(open, port) > 0; });
      }
      changed.spec_version = pass_.service->spec_version;
      if (nowhere) changed.status.conditions = {};  // they referred to the old spec
      // If this unplaced task is tied to a node by its local volumes, it may have to wait for that
      // node until after the update has ended, and may still be the first task to run the new spec.
      // So mark it as part of the rollout, which makes its failure count against the update.
      changed.made_for.rollout |= follows && pass_.is_active() &&
                                  is_alone_in_slot(draft_, changed) &&
                                  scheduler::volume_node_of(draft_, changed);
    });
  }
  if (task->stops_for.rebalance && !model::is_rebalancing(*pass_.service))
    change(task, [](Task& stays) { stays.stops_for.rebalance = false; });
}

// Records a task of the slot, and classifies it as the up-to-date task (`next_`), as an outdated
// task (`old_`), or as a past task that is no longer meant to run.
void SlotUpdate::add(const TaskRow& task) {
  all_.push_back(task);
  const bool outdated = pass_.match.outdated(*task);
  if (!outdated && task->made_for.rollout && pass_.rollout &&
      !orchestrator::was_interrupted(*task) &&
      (!task->meta.created_at || task->meta.created_at >= pass_.rollout->started_at)) {
    tried_ = true;
  }
  if (!task->wanted()) return;
  if (outdated) {
    old_.push_back(task);
  } else if (!next_) {
    next_ = task;
  } else {
    // Of two up-to-date tasks, keep the one that may stay on its node, then the serving one, then
    // the newer one.
    const auto rank = [this](const Task& t) {
      return std::tuple(!orchestrator::must_leave_node(draft_, t), serves(t), !t.ended(),
                        t.spec_version, t.id);
    };
    const bool newer = rank(*task) > rank(*next_);
    old_.push_back(newer ? next_ : task);
    if (newer) next_ = task;
  }
}

// Decides whether the old task stops now. The first rule that applies wins.
Swap SlotUpdate::judge_swap(const Task& old, const Task& next, bool may_go_down) const {
  if (!serves(old)) return Swap::stop;
  if (next.start_at > pass_.now || next.ended()) return Swap::keep;
  if (model::is_paused(*pass_.service)) {
    // While the update is paused, stop a task that serves traffic only after its replacement has
    // run for the update's monitoring period.
    const bool is_proven =
        is_up(next, pass_) && next.status.applied_at + pass_.config.monitor <= pass_.now;
    return is_proven ? Swap::stop : Swap::keep;
  }
  if (progress_of(next, pass_) >= TaskState::running) return Swap::stop;
  if (next.status.state >= TaskState::ready) {
    if (!starts_after(next, old)) return Swap::keep;
    // An earlier stop-first update made the new task wait. adopt() is about to replace it.
    if (pass_.is_adopting() && starts_first()) return Swap::keep;
    // The new task must wait for the old one to stop. If the old task's node is down, it wouldn't
    // get the order to stop, and both tasks could end up running. So don't swap yet.
    if (draft_.node(old.node)->is_down()) return Swap::keep;
    return may_go_down || has_closed_port(old) ? Swap::stop : Swap::queued;
  }
  return lacks_a_node(draft_, next) ? Swap::no_room : Swap::keep;
}

// Handles a new task `next` that fits on no node. If it would fit on the node of `old` once `old`
// has stopped, places it there. This slot is then updated stop-first, even under start-first.
void SlotUpdate::prepare_in_place(const Task& old, const Task& next) {
  if (!scheduler::share_place(draft_, old, next, pass_.now) || starts_after(next, old)) return;
  if (!pass_.is_active() || pass_.service->wait || model::is_rebalancing(*pass_.service)) return;
  pass_.rollout->enter(model::Rollout::Phase::rolling,
                       "update in progress; slot " + next.slot.str() +
                           " has no room for two tasks, so the old one is stopped first");
}

// Stops an old task. If its desired state is still READY, it has never run, and is deleted instead.
// A slot keeps only a few stopped tasks as history, and those places should go to tasks that did
// run.
void SlotUpdate::dismiss(const Task& old) {
  if (old.desired == TaskState::ready) {
    orchestrator::remove_task(draft_, old);
  } else {
    orchestrator::stop_for_successor(draft_, old, pass_.now);
  }
}

// Overlapping updates can leave several outdated tasks in a slot. Stops all but one, which serves
// until the update replaces it.
void SlotUpdate::keep_one() {
  if (old_.size() < 2) return;
  // Sometimes new tasks still get the old spec, as while a canary update tries the new spec on
  // other slots. Draining a node can then give this slot two outdated tasks: the one on that node,
  // and its replacement. Keep both, because the drain itself stops the first one later.
  const auto leaves = [this](const TaskRow& task) {
    return orchestrator::must_leave_node(draft_, *task);
  };
  if (model::keeps_old_version(*pass_.service) && !next_ && std::ranges::any_of(old_, leaves))
    return;
  const auto kept = std::ranges::max_element(old_, [](const TaskRow& a, const TaskRow& b) {
    return std::tuple(serves(*a), !has_closed_port(*a), a->spec_version, a->id) <
           std::tuple(serves(*b), !has_closed_port(*b), b->spec_version, b->id);
  });
  std::iter_swap(old_.begin(), kept);
  for (size_t i = 1; i < old_.size(); ++i) dismiss(*old_[i]);
  old_.resize(1);
}

// When a slot's new task has failed and is being retried, makes the retry wait for the old task to
// stop, if the update order is stop-first. This matters when a user switches a failing start-first
// update to stop-first: the retry can then use the resources that the old task held.
void SlotUpdate::hold_back() {
  const bool by_itself = next_->desired == TaskState::ready && !next_->start_after;
  if (starts_first() || !by_itself) return;
  if (!serves(*old_.front())) return;
  change(next_, [&](Task& next) { next.start_after = old_.front()->id; });
}

Swap SlotUpdate::swap(bool may_go_down) {
  // Remove the new task if it is blocked by the service's unmet dependencies. If it stayed, a
  // failure of the old task would leave the slot down, because an old task isn't restarted while
  // its slot has a new task.
  if (next_ && !old_.empty() && orchestrator::is_blocked(*pass_.service, *next_))
    orchestrator::remove_task(draft_, *std::exchange(next_, nullptr));
  keep_one();
  if (!next_) return Swap::keep;
  if (next_->stops_for.successor)  // the service has returned to this task's spec
    change(next_, [](Task& stays) { stays.stops_for.successor = false; });
  if (old_.empty()) return Swap::keep;
  hold_back();
  const Swap verdict = judge_swap(*old_.front(), *next_, may_go_down);
  if (verdict == Swap::stop) dismiss(*old_.front());
  if (verdict == Swap::no_room) prepare_in_place(*old_.front(), *next_);
  return verdict;
}

// Whether an earlier update began to replace this slot's task, but didn't finish.
bool SlotUpdate::is_unfinished() const {
  if (!next_) return false;
  const bool older = next_->spec_version != pass_.service->spec_version;
  return !old_.empty() || (older && !is_up(*next_, pass_));
}

bool SlotUpdate::is_due() {
  if (next_) return false;
  if (!old_.empty()) return !tried_ || may_try_again();
  // The slot has no task left to run, because its restart policy allows no restart. The update
  // still gives it a new task if its last one had an outdated spec.
  return !tried_ && pass_.match.outdated(orchestrator::newest(all_));
}

// Whether the restart policy lets the update create another new task in a slot that has lost its
// new task. Normally the restart logic replaces a lost task. The update must do so itself if the
// task's node is paused, or if an outdated task has come back and taken the new task's place.
bool SlotUpdate::may_try_again() {
  std::vector<TaskRow> tries = all_;
  std::erase_if(tries, [this](const TaskRow& task) { return pass_.match.outdated(*task); });
  return orchestrator::may_restart(draft_, orchestrator::newest(tries), pass_.now);
}

// A new task has a limited time to start running (skep.progress-deadline). Returns the moment from
// which that time is counted; waiting for the previous task to stop doesn't count. Returns zero if
// the task is still waiting.
model::WallTime SlotUpdate::free_since(const Task& task) const {
  const model::WallTime made = task.meta.created_at ? task.meta.created_at : pass_.now;
  model::WallTime since = std::max(made, pass_.rollout->started_at);
  if (task.desired == TaskState::running) since = std::max(since, task.start_at);
  for (const TaskRow& seen : all_) {
    const TaskRow other = draft_.task(seen->id);
    if (!other || other->wanted() || other->id == task.id) continue;
    if (task.start_after == other->id && !orchestrator::presumed_stopped(draft_, *other)) return {};
    if (other->ended()) since = std::max(since, other->status.applied_at);
  }
  return since;
}

// Whether the task fits on no node and has no old task to replace, as after the loss of a node.
// Such a task neither delays nor fails the update. False while the task only waits for another task
// to stop, in its slot or on the node that it is tied to.
bool SlotUpdate::waits_for_a_node(const Task& task) const {
  return old_.empty() && lacks_a_node(draft_, task) && !scheduler::waits_for_a_stop(task);
}

// Whether `time` has passed. If not, schedules another check of this slot for that time.
bool SlotUpdate::has_passed(model::WallTime time) {
  if (time <= pass_.now) return true;
  if (!facts_.expires_at || time < facts_.expires_at) facts_.expires_at = time;
  return false;
}

bool SlotUpdate::is_overdue(const Task& task) {
  const model::WallTime since = free_since(task);
  return since && has_passed(since + pass_.deadline);
}

// A task with a closed port doesn't count, so its slot is updated before those that work.
bool SlotUpdate::old_serves() const {
  return std::ranges::any_of(
      old_, [](const TaskRow& task) { return serves(*task) && !has_closed_port(*task); });
}

void SlotUpdate::mark_down() {
  if (!next_ || is_up(*next_, pass_)) return;
  const bool adopted = pass_.is_adopting() && is_unfinished();  // adoption ends a restart delay
  if ((!has_passed(next_->start_at) && !adopted) || old_serves()) return;
  const auto is_old = [this](const TaskRow& task) { return pass_.match.outdated(*task); };
  // A slot that never had an outdated task was newly added, so don't count it as made unavailable
  // by the update. If the cluster keeps no task history we can't tell, and assume that the slot had
  // an outdated task.
  if (draft_.cluster()->spec.task_history_limit != 0 && std::ranges::none_of(all_, is_old)) return;
  if (next_->status.state >= TaskState::ready) return facts_.set(Mark::down);
  // The old task has stopped and the new one isn't ready, so count this slot as down. This happens,
  // for example, when a second update replaces the task that the first update had prepared. If the
  // new task has no node yet, the slot counts as down only while some task of the service is
  // stopping, since that may free the resources that the new task needs.
  if (pass_.is_active() && (next_->made_for.rollout || adopted) && !is_overdue(*next_))
    facts_.set(waits_for_a_node(*next_) ? Mark::down_if_stopping : Mark::down);
}

void SlotUpdate::mark_progress(const Task& task) {
  // Ignore a task from before this update if it has been told to stop.
  const model::WallTime made = task.meta.created_at ? task.meta.created_at : pass_.now;
  if (!task.wanted() && made < pass_.rollout->started_at) return;
  if (progress_of(task, pass_) >= TaskState::running) {
    facts_.settled_at = std::max(facts_.settled_at, task.status.applied_at);
    facts_.set(Mark::busy, !has_passed(task.status.applied_at + pass_.config.delay));
  } else if (!task.wanted() || waits_for_a_node(task)) {
    return;
  } else if (is_overdue(task)) {
    facts_.set(Mark::overdue);
    facts_.overdue_task = task.id;
  } else {
    facts_.set(Mark::busy);
  }
}

SlotFacts SlotUpdate::facts() {
  if (!facts_.counts) return facts_;
  if (is_due()) {
    facts_.set(Mark::due);
    facts_.set(Mark::idle, !old_serves());
  }
  facts_.set(Mark::canary_serves,
             next_ && is_up(*next_, pass_) && orchestrator::is_canary(*pass_.service, *next_));
  facts_.set(Mark::has_old, !old_.empty());
  facts_.set(Mark::swapping, next_ && !old_.empty());
  facts_.set(Mark::unfinished, is_unfinished());
  mark_down();
  for (const TaskRow& task : all_) {
    if (!pass_.rollout || pass_.match.outdated(*task)) continue;
    if (pass_.is_active() && task->made_for.rollout) mark_progress(*task);
    facts_.set(Mark::proven, is_up(*task, pass_)
                                 ? has_passed(task->status.applied_at + pass_.config.monitor)
                                 : task->status.state == TaskState::complete && !next_);
  }
  return facts_;
}

void SlotUpdate::adopt() {
  if (next_->ended()) {  // don't wait for its restart delay
    orchestrator::stop(draft_, *next_, pass_.now);
    if (old_.empty()) begin();  // with an old task, the slot is now due
    return;
  }
  // The new task was created to start only after an old task has stopped, but the update order is
  // now start-first. Dismiss the new task, so that the slot gets one that doesn't wait.
  if (starts_first() && std::ranges::count(old_, next_->start_after, &Task::id) > 0)
    return dismiss(*next_);
  Task next = *next_;
  next.spec_version = pass_.service->spec_version;
  next.made_for.rollout = true;
  next.start_at = std::min(next.start_at, pass_.now);
  draft_.put(std::move(next));
}

// Holds `next` to the ports of the slot's last task that has listened. One of its own spec says more than a
// newer one. A rollback owes nothing to the version that it takes back.
void SlotUpdate::pass_on_ports(Task& next) const {
  const bool is_rollback = model::is_rollback(*pass_.service);
  const auto rank = [&](const TaskRow& task) {
    return std::pair(!pass_.match.outdated(*task), task->spec_version);
  };
  TaskRow last;
  for (const TaskRow& task : all_) {
    if (!task->status.listening_ports.empty() && (!last || rank(task) > rank(last))) last = task;
  }
  if (!last || (is_rollback && pass_.match.outdated(*last)) || has_sidecars(draft_, *pass_.service))
    return;
  next.former_ports = last->status.listening_ports;
  if (const auto spec = draft_.spec_of(*last); spec && !is_rollback)
    next.served_ports = model::served_ports(*spec, next.former_ports, *pass_.spec);
}

void SlotUpdate::begin() {
  if (pass_.rollout->canary != 0)
    pass_.rollout->enter(model::Rollout::Phase::rolling);  // it may have awaited promotion
  Task next = orchestrator::make_task(*pass_.service, all_.front()->slot,
                                      model::TaskId{pass_.ids.next()}, pass_.now);
  next.made_for.rollout = true;
  next.made_for.restart = model::is_rebalancing(*pass_.service);
  pass_on_ports(next);
  // Find a task of this slot that may still be running, preferably one not yet told to stop.
  TaskRow runs;
  for (const TaskRow& seen : all_) {
    const TaskRow task = draft_.task(seen->id);  // it may have been stopped in this pass
    const bool never_started = seen->desired == TaskState::ready;
    if (!task || never_started || orchestrator::presumed_stopped(draft_, *task)) continue;
    if (!runs || task->wanted()) runs = task;
  }
  const bool start_first = starts_first();
  if (runs && !(runs->wanted() && start_first)) orchestrator::wait_for(&next, *runs, pass_.now);
  // The scheduler leaves an old task out of its node's load if the task is flagged as about to be
  // replaced (`stops_for.successor`). With start-first, the old and the new task run at the same
  // time, so both must be counted if the service limits its replicas per node.
  const bool both_count = start_first && pass_.spec->task.placement &&
                          pass_.spec->task.placement->max_replicas_per_node > 0;
  // Set `stops_for.successor` on the old task (`runs`), so that it doesn't count toward its node's
  // load. But in a start-first update with max_replicas_per_node, both the old and the new task
  // must count. Then clear the flag, because an earlier update may have set it.
  if (runs && runs->wanted() && runs->stops_for.successor == both_count)
    change(runs, [&](Task& old) { old.stops_for.successor = !both_count; });
  draft_.put(std::move(next));
}

}  // namespace skep::update
