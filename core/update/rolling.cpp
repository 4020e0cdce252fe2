// Advances one service's rolling update. Each *pass* reads the slots that have changed, counts
// failures, swaps old tasks for prepared new ones, starts on more slots, and detects completion.
//
// Nothing is decided until all slots are read, even if that takes several batches. So limits such
// as the parallelism always hold.
// SPDX-License-Identifier: Apache-2.0
#include "core/update/rolling.hpp"

#include <algorithm>
#include <utility>

#include "core/rules/serving.hpp"
#include "core/store/tags.hpp"
#include "core/update/rollback.hpp"
#include "core/update/standing.hpp"

namespace skep::update {
namespace {

using model::Rollout;
using model::UpdateFailureAction;
using Phase = Rollout::Phase;

// Checking whether a new task fits on its predecessor's node reads all tasks of that node. The
// check counts as this many reads against the limit on how much work the leader does at a time
// (store::Budget).
constexpr size_t kReadsForRoom = 64;
// Each begin_slots() call counts as this many row reads against the limit on work per batch. If the
// new tasks fit on no node, the update immediately tries further slots, and this cost bounds how
// often it can do so in one batch.
constexpr size_t kReadsForRound = 64;
// Each advance() retries at most this many of the slots whose new task found no node with room.
constexpr size_t kRoomRetries = 16;

// Copies the first `count` slots of `from` to `to`.
void add_first(size_t count, const std::set<model::Slot>& from, std::set<model::Slot>& to) {
  std::copy_n(from.begin(), std::min(count, from.size()), std::inserter(to, to.end()));
}

// The host name of a node whose frozen rules may lead to the service's present tasks, or "".
std::string frozen_node(const store::View& view, const model::Service& service) {
  if (service.ports.empty() && service.virtual_ips.empty()) return {};
  const auto nodes = view.tagged<model::Node>(store::kHoldsUpdatesTag);
  return nodes.empty() ? "" : nodes[0]->shown_name();
}

}  // namespace

class Updater::Pass {
 public:
  Pass(Updater& updater, PassContext& pass, store::Budget& budget)
      : updater_(updater), slots_(updater.slots_), pass_(pass), budget_(budget) {}

  // Advances the update. The new rollout state is left in PassContext::rollout for the caller.
  Outcome run();

 private:
  const SlotSet& with(Mark mark) const { return slots_.marked[static_cast<size_t>(mark)]; }
  bool has(Mark mark) const { return !with(mark).empty(); }
  // How many slots serve nothing and will be the next to get a new task, such as one that an earlier
  // update has just stopped. A rollout that is paused or limited to canaries may never get to them.
  size_t slots_idle() const {
    return pass_.is_active() && !model::has_canary(*pass_.service) ? with(Mark::idle).size() : 0;
  }
  size_t slots_down() const {
    return with(Mark::down).size() + slots_idle() +
           (has(Mark::stopping) ? with(Mark::down_if_stopping).size() : 0);
  }
  // How many slots have the mark, and aren't among `excepted`.
  size_t count_except(Mark mark, const SlotSet& excepted) const {
    size_t count = with(mark).size();
    for (auto slot = excepted.begin(); slot != excepted.end() && count > 0; ++slot)
      count -= with(mark).count(*slot);
    return count;
  }
  // How many busy slots aren't just queued until other slots serve again.
  size_t slots_in_progress() const { return count_except(Mark::busy, slots_.queued); }

  // Whether all replicas exist yet. Scaling up a large service takes several batches.
  bool has_all_slots() const {
    const auto* mode = std::get_if<model::Replicated>(&pass_.spec->mode);
    return !mode || slots_.count >= mode->replicas;
  }

  // The stages of run(): read the changed slots, stop old tasks whose successors are ready, take
  // over slots that an earlier update left unfinished, and create new tasks. Each returns false if
  // the budget ran out.
  bool read_slots();
  bool swap_slots();
  bool adopt_slots();
  bool begin_slots();

  bool read(model::Slot slot);
  const SlotSet& due_slots();
  size_t begins_allowed() const;
  bool counts_as_failure(const Failure& failure);
  bool failed_too_often(const SlotSet& waiting = {});
  void apply_failure_action();
  bool goes_back(std::string& cause) const;
  bool has_watched_for(model::Nanoseconds period);
  void finish();
  void await_promotion();
  void resume();
  Outcome roll();
  void watch();

  Updater& updater_;
  Summary& slots_;
  PassContext& pass_;
  store::Budget& budget_;
  SlotSet due_canaries_;
  std::optional<model::TaskId> last_failed_;
};

// Refreshes one slot's cached state. Returns whether it may have an old task to swap for a new one.
bool Updater::Pass::read(model::Slot slot) {
  SlotUpdate update(pass_, slot);
  const SlotFacts after = update.facts();
  const SlotFacts before = std::exchange(slots_.facts[slot], after);
  for (size_t mark = 0; mark < kMarks; ++mark) {
    if (before.marks[mark] && !after.marks[mark]) slots_.marked[mark].erase(slot);
    if (!before.marks[mark] && after.marks[mark]) slots_.marked[mark].insert(slot);
  }
  slots_.by_expiry.erase({before.expires_at, slot});
  if (after.expires_at) slots_.by_expiry.emplace(after.expires_at, slot);
  slots_.count = slots_.count + after.counts - before.counts;
  slots_.last_settled = std::max(slots_.last_settled, after.settled_at);
  slots_.queued.erase(slot);
  slots_.roomless.erase(slot);
  if (!after.counts && after.marks == SlotFacts().marks) slots_.facts.erase(slot);
  return update.may_swap();
}

bool Updater::Pass::read_slots() {
  Basis basis{pass_.service->spec_version, pass_.service->wait.has_value(),
              pass_.draft.cluster()->spec.task_history_limit != 0, pass_.rollout};
  if (basis.rollout) {
    basis.rollout->enter(pass_.is_active() ? Phase::rolling : pass_.rollout->phase);
    basis.rollout->failures = 0;
  }
  if (std::exchange(updater_.basis_, basis) != basis) slots_ = {};
  const auto reread = [this](model::Slot slot) {
    if (read(slot)) slots_.to_swap.insert(slot);
  };
  if (!slots_.scan.catch_up(pass_.draft, pass_.service->id, budget_, reread)) return false;
  while (!slots_.by_expiry.empty() && slots_.by_expiry.begin()->first <= pass_.now) {
    if (budget_.spent()) return false;
    budget_.charge(1);
    reread(slots_.by_expiry.begin()->second);
  }
  return true;
}

// Stops old tasks whose successors are ready, with at most `parallelism` slots down at a time. That
// limit is needed because many successors can become ready at once, as after a registry outage.
bool Updater::Pass::swap_slots() {
  const size_t down_max = pass_.config.parallelism == 0 ? SIZE_MAX : pass_.config.parallelism;
  add_first(down_max - std::min(down_max, slots_down()), slots_.queued, slots_.to_swap);
  SlotSet chosen;
  add_first(budget_.writes_left(), slots_.to_swap, chosen);
  add_first(kRoomRetries, slots_.roomless, chosen);
  for (const model::Slot slot : chosen) {
    const Swap swap = SlotUpdate(pass_, slot).swap(slots_down() < down_max);
    read(slot);
    if (swap == Swap::queued) slots_.queued.insert(slot);
    if (swap == Swap::no_room) slots_.roomless.insert(slot);
    budget_.charge(swap == Swap::no_room ? kReadsForRoom : 1);
    if (slots_.to_swap.erase(slot) != 0 && budget_.overrun()) break;
  }
  return slots_.to_swap.empty();
}

// The slots that still need a new task. In a canary update, returns only enough to reach the
// requested number of canaries. Failed canaries count toward that number, because otherwise a bad
// version would spread to all slots.
const Updater::SlotSet& Updater::Pass::due_slots() {
  const SlotSet& due = with(Mark::due);
  if (!model::has_canary(*pass_.service)) return due;
  due_canaries_.clear();
  for (const model::Slot slot : with(Mark::canary)) {
    if (due.contains(slot)) due_canaries_.insert(slot);
  }
  size_t taken = with(Mark::canary).size();
  for (auto slot = due.begin(); slot != due.end() && taken < pass_.rollout->canary; ++slot)
    taken += due_canaries_.insert(*slot).second;
  return due_canaries_;
}

// Makes this rollout take over the slots that the previous rollout left half updated. Returns false
// if it stopped early because `budget_`, the limit on work, ran out. The next call then continues
// with the remaining slots.
bool Updater::Pass::adopt_slots() {
  const SlotSet& unfinished = with(Mark::unfinished);
  std::optional<model::Slot>& last = slots_.last_adopted;
  for (;;) {
    const auto next = last ? unfinished.upper_bound(*last) : unfinished.begin();
    if (next == unfinished.end()) break;
    last = *next;
    SlotUpdate(pass_, *last).adopt();
    read(*last);
    budget_.charge(1);
    if (budget_.spent()) return false;
  }
  // Set the number of slots that is the denominator of the update's failure ratio. Normally that is
  // the slots that need updating. If this update continues an earlier one, which has updated some
  // slots already, count all slots.
  Rollout& rollout = *pass_.rollout;
  rollout.slots = !last && !due_slots().empty() ? due_slots().size() : slots_.count;
  if (rollout.canary != 0) rollout.slots = std::min(rollout.slots, rollout.canary);
  // Changing rollout.slots makes the rollout differ from its copy in basis_, which would discard
  // the cached state of all slots. If the loop above took over no slot, that cache is still valid,
  // so keep it by changing the copy too.
  if (!last) updater_.basis_.rollout->slots = rollout.slots;
  return true;
}

// How many more slots the update's parallelism allows to begin now.
size_t Updater::Pass::begins_allowed() const {
  const size_t limit = pass_.config.parallelism;
  if (limit == 0) return SIZE_MAX;
  if (const size_t busy = with(Mark::busy).size(); busy < limit) return limit - busy;
  if (slots_idle() == 0) return 0;
  // A queued slot waits until the idle ones serve, so it must not keep them from beginning.
  return std::min(slots_idle(), limit - std::min(limit, slots_in_progress()));
}

// Begins to update further slots, up to the update's parallelism, by creating their new tasks.
// Slots without a serving task go first, because updating them costs no availability.
bool Updater::Pass::begin_slots() {
  const SlotSet& due = due_slots();
  const size_t free = std::min(begins_allowed(), due.size());
  if (free == 0) return true;
  const size_t count = std::min(free, budget_.writes_left() / 2 + 1);
  budget_.charge(kReadsForRound);
  std::vector<model::Slot> chosen;
  const SlotSet& idle = with(Mark::idle);
  for (const model::Slot slot : model::has_canary(*pass_.service) ? due : idle) {
    if (chosen.size() >= count) break;
    if (idle.contains(slot)) chosen.push_back(slot);
  }
  for (const model::Slot slot : due) {
    if (chosen.size() >= count) break;
    if (!idle.contains(slot)) chosen.push_back(slot);
  }
  for (const model::Slot slot : chosen) {
    SlotUpdate(pass_, slot).begin();
    read(slot);
  }
  return chosen.size() >= free;
}

bool Updater::Pass::counts_as_failure(const Failure& failure) {
  const store::Row<model::Task> task = pass_.draft.task(failure.task);
  const bool is_ours = model::is_rebalancing(*pass_.service) ||
                       (task && task->made_for.rollout && !pass_.match.outdated(*task));
  const bool ran_long_enough = failure.ran_for && *failure.ran_for > pass_.config.monitor;
  const std::optional<model::RestartPolicy>& restart = pass_.spec->task.restart;
  const bool did_its_work = restart && restart->condition != model::RestartCondition::any && task &&
                            task->status.state == model::TaskState::complete &&
                            task->served_ports.empty();
  return is_ours && !ran_long_enough && !did_its_work && !(task && task->status.interrupted);
}

// Counts the newly failed tasks, and returns whether the update has exceeded its maximum failure
// ratio. A task that takes longer to start than the label skep.progress-deadline allows also counts
// as failed, but only until it runs, and not if its slot is among `waiting`.
bool Updater::Pass::failed_too_often(const SlotSet& waiting) {
  const std::vector<Failure> failures = std::exchange(updater_.failures_, {});
  // A rebalance (a rollout that moves tasks between nodes) stops at its first failed task, even if
  // the service's failure action is to continue.
  const bool moves = model::is_rebalancing(*pass_.service);
  if (pass_.config.failure_action == UpdateFailureAction::proceed && !moves) return false;
  for (const Failure& failure : failures) {
    if (!counts_as_failure(failure)) continue;
    ++pass_.rollout->failures;
    last_failed_ = failure.task;
  }
  const SlotSet& overdue = with(Mark::overdue);
  const auto last = std::find_if(overdue.rbegin(), overdue.rend(),
                                 [&](model::Slot slot) { return !waiting.contains(slot); });
  if (last != overdue.rend()) last_failed_ = slots_.facts.at(*last).overdue_task;
  if (!last_failed_) return false;
  const double failed =
      static_cast<double>(pass_.rollout->failures + count_except(Mark::overdue, waiting));
  const double slots = static_cast<double>(std::max<uint64_t>(pass_.rollout->slots, 1));
  return moves || failed / slots > pass_.config.max_failure_ratio;
}

// Whether a failed update is rolled back although its spec names no failure action. Otherwise `cause` may say why not.
bool Updater::Pass::goes_back(std::string& cause) const {
  if (!pass_.rollout->goes_back || model::names_failure_action(*pass_.spec)) return false;
  const store::Row<model::Task> task = pass_.draft.task(*last_failed_);
  if (task && is_held_up(pass_.draft, *task)) return false;
  const auto previous = pass_.draft.spec({pass_.service->id, pass_.service->previous_spec_version});
  if (!previous || !converting_spec(pass_.draft, *pass_.service, *previous)) return true;
  cause += "; it keeps its new image, which may have converted its data";
  return false;
}

void Updater::Pass::apply_failure_action() {
  Rollout& rollout = *pass_.rollout;
  std::string cause = " due to failure or early termination of task " + last_failed_->str();
  switch (rollout.kind) {
    case Rollout::Kind::update:
      if (pass_.config.failure_action == UpdateFailureAction::rollback || goes_back(cause)) {
        const Status begun = roll_back(pass_.draft, *pass_.service, Afterwards::nothing,
                                       "update rolled back" + cause);
        if (begun) return;
        if (pass_.service->previous_spec_version != 0)
          cause += "; can't roll back: " + begun.error().message;
      }
      return rollout.enter(Phase::paused, "update paused" + cause);
    case Rollout::Kind::rollback:
      return rollout.enter(Phase::paused, "rollback paused" + cause);
    case Rollout::Kind::rebalance:  // the next pass keeps the tasks that haven't moved yet
      rollout.enter(Phase::abandoned, "rebalance began, but was given up" + cause);
      rollout.completed_at = pass_.now;
  }
}

// Whether `period` has passed since the rollout began, and since a new task last started running or
// failed. If not, schedules a recheck. Even a rollout that changes no task lasts this long: clients
// that watch a rollback must see it in progress, or they report a failure (moby 35312).
bool Updater::Pass::has_watched_for(model::Nanoseconds period) {
  const model::WallTime end = std::max(slots_.last_settled, pass_.rollout->started_at) + period;
  if (end > pass_.now) updater_.ends_at_ = end;
  return end <= pass_.now;
}

// Marks the rollout completed once the update's monitoring period has passed. If some slots are
// down or still have their old task, the wait is instead the time that a new task may take to start
// (skep.progress-deadline). Records the number of slots with an old task in `slots_missing`.
void Updater::Pass::finish() {
  const size_t stuck = with(Mark::has_old).size();
  model::Nanoseconds period = pass_.config.monitor;
  if (pass_.config.delay >= period) period = pass_.config.delay + std::chrono::seconds(1);
  if (stuck + slots_down() > 0) period = pass_.deadline;
  if (!has_watched_for(period)) return;
  Rollout& rollout = *pass_.rollout;
  rollout.enter(Phase::completed);
  rollout.completed_at = pass_.now;
  rollout.slots_expected = slots_.count;
  rollout.slots_missing = stuck;
  if (rollout.kind == Rollout::Kind::rebalance) return;  // it has tried no new spec
  // `reached` marks this spec as known to work, so that a later rollback may return to it. If this
  // rollout is itself a rollback to a spec that has run before, `reached` is already true. Keep it
  // even if no task has run successfully this time; otherwise the next rollback would return to the
  // spec that was just rejected.
  rollout.reached = stuck == 0 && (rollout.reached || has(Mark::proven));
}

// A canary update first updates only a few slots, the canaries. Once their monitoring period has
// passed, this makes the rollout wait for approval to update the rest (its "promotion"), and
// records how many canaries aren't serving.
void Updater::Pass::await_promotion() {
  Rollout& rollout = *pass_.rollout;
  if (rollout.phase != Phase::awaits_promotion && !has_watched_for(pass_.config.monitor)) return;
  rollout.enter(Phase::awaits_promotion);
  rollout.slots_expected = with(Mark::canary).size();
  rollout.slots_missing = rollout.slots_expected - with(Mark::canary_serves).size();
}

// Restarts a finished rollout because an outdated task has turned up, for example on a node that
// returns. A rollback resumes as a rollback: if it were an update and failed, it would roll back to
// the previous spec, which is the rejected one.
void Updater::Pass::resume() {
  std::optional<Rollout>& rollout = pass_.rollout;
  rollout = model::is_rollback(*pass_.service) ? Rollout{.kind = Rollout::Kind::rollback,
                                                         .started_at = rollout->started_at,
                                                         .reached = rollout->reached}
                                               : Rollout{.started_at = pass_.now};
}

// Advances an active rollout: handles failures, starts on more slots, or finishes.
Updater::Outcome Updater::Pass::roll() {
  if (pass_.is_adopting() && !adopt_slots()) return Outcome::unfinished;
  // A task that is ready and waits for its turn isn't late, as long as the update makes progress.
  const bool excuses_queued = has(Mark::overdue) && slots_idle() + slots_in_progress() > 0;
  if (excuses_queued ? failed_too_often(slots_.queued) : failed_too_often()) {
    apply_failure_action();
  } else if (!due_slots().empty()) {
    if (!begin_slots()) return Outcome::unfinished;
  } else if (!has(Mark::busy) && has_all_slots()) {
    model::has_canary(*pass_.service) ? await_promotion() : finish();
  }
  return Outcome::watching;
}

// Monitors a rollout that has paused or completed before the service converged on the new spec.
void Updater::Pass::watch() {
  Rollout& rollout = *pass_.rollout;
  if (!has(Mark::proven)) {
    // An update can complete while its tasks still wait for a node. If they fail later, the failure
    // action still applies, unless the new spec has run successfully somewhere.
    if (rollout.kind == Rollout::Kind::update && rollout.phase == Phase::completed &&
        failed_too_often())
      apply_failure_action();
  } else if (!has(Mark::due) && !has(Mark::has_old) && rollout.canary == 0) {
    rollout.reached = true;  // the service has converged after all
    rollout.slots_missing = 0;
  }
}

Updater::Outcome Updater::Pass::run() {
  if (pass_.is_active() && !pass_.rollout->started_at) pass_.rollout->started_at = pass_.now;
  if (!read_slots()) return Outcome::unfinished;
  if (!pass_.is_active() && !model::is_paused(*pass_.service) && !due_slots().empty()) {
    resume();
    return Outcome::watching;  // the changed row causes the next pass
  }
  const bool rolls = pass_.is_active() && !pass_.service->wait;
  // A slot whose new task has failed no longer counts as down. So the failure action comes first,
  // or a swap would stop one more serving task. Whether a swapping slot is late is known only later.
  if (rolls && !pass_.is_adopting() && failed_too_often(with(Mark::swapping))) {
    apply_failure_action();
    return Outcome::watching;
  }
  if (rolls && pass_.rollout->phase == Phase::rolling) {
    const bool has_work = !due_slots().empty() || has(Mark::swapping);
    pass_.rollout->held_by = has_work ? frozen_node(pass_.draft, *pass_.service) : "";
    if (!pass_.rollout->held_by.empty()) return Outcome::watching;
  }
  if (!swap_slots()) return Outcome::unfinished;
  if (rolls) return roll();
  const std::optional<Rollout>& rollout = pass_.rollout;
  if (rollout && !rollout->is_active() && !rollout->reached) watch();
  updater_.failures_.clear();
  const bool goes_on = pass_.service->wait || has(Mark::swapping) || (rollout && !rollout->reached);
  return goes_on ? Outcome::watching : Outcome::over;
}

Updater::Outcome Updater::advance(store::Draft& draft, model::ServiceId id, model::WallTime now,
                                  model::IdSource& ids, store::Budget& budget) {
  PassContext pass(draft, id, now, ids);
  ends_at_.reset();
  const Outcome outcome = Pass(*this, pass, budget).run();
  model::Service service = *draft.service(id);
  if (service.spec_version != pass.service->spec_version)
    return outcome;  // a rollback has stored its own rollout
  service.rollout = pass.rollout;
  draft.put(std::move(service));
  return outcome;
}

std::optional<model::WallTime> Updater::next_deadline() const {
  if (slots_.by_expiry.empty()) return ends_at_;
  const model::WallTime first = slots_.by_expiry.begin()->first;
  return std::min(first, ends_at_.value_or(first));
}

bool needs_updater(const store::View& view, const model::Service& service, model::Slot slot) {
  Match match(view, service);
  size_t wanted = 0;
  bool outdated = false;
  view.each_task_of_slot(service.id, slot, [&](const store::Row<model::Task>& task) {
    // Count the tasks that are meant to run. Also count a task that was evicted because its node
    // was lost, since that task runs again if the node returns.
    if (!task->wanted() && !task->stops_for.lost_node) return;
    ++wanted;
    outdated |= task->stops_for.successor || match.judge(*task) != Match::Verdict::current;
  });
  return outdated || wanted > 1 || (wanted == 0 && view.specs_of(service.id).size() > 1);
}

}  // namespace skep::update
