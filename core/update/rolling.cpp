// One pass over one service: read the slots that have changed, let prepared tasks take over, count
// failures, begin more slots, and detect completion.
//
// Nothing is decided until all slots are read, so the limits hold however many turns that takes.
// SPDX-License-Identifier: Apache-2.0
#include "core/update/rolling.hpp"

#include <algorithm>
#include <utility>

#include "core/model/rollout.hpp"
#include "core/update/rollback.hpp"

namespace skep::update {
namespace {

using model::UpdateFailureAction;
using model::UpdateState;

constexpr std::string_view kCompleted = "update completed";
constexpr std::string_view kRollbackCompleted = "rollback completed";

// Looking for room beside an old task reads all tasks of its node.
constexpr size_t kReadsForRoom = 64;
// New tasks that find no node let more slots begin at once. This bounds those rounds in a turn.
constexpr size_t kReadsForRound = 64;
// How many slots without room try again in each pass. The others do when they change.
constexpr size_t kRoomRetries = 16;

// Adds the first slots of `from`.
void add_first(size_t count, const std::set<model::Slot>& from, std::set<model::Slot>& to) {
  std::copy_n(from.begin(), std::min(count, from.size()), std::inserter(to, to.end()));
}

}  // namespace

class Updater::Pass {
 public:
  Pass(Updater& updater, PassContext& pass, store::Budget& budget)
      : updater_(updater), slots_(updater.slots_), pass_(pass), budget_(budget) {}

  // Leaves the new status in the context.
  Outcome run();

 private:
  const SlotSet& with(Mark mark) const { return slots_.marked[static_cast<size_t>(mark)]; }
  bool has(Mark mark) const { return !with(mark).empty(); }
  size_t slots_down() const {
    return with(Mark::down).size() +
           (has(Mark::stopping) ? with(Mark::down_if_stopping).size() : 0);
  }

  // A large service is scaled over several turns.
  bool has_all_slots() const {
    const auto* mode = std::get_if<model::Replicated>(&pass_.spec->mode);
    return !mode || slots_.count >= mode->replicas;
  }

  // These return false if the budget ran out.
  bool read_slots();
  bool swap_slots();
  bool adopt_slots();
  bool begin_slots();

  bool read(model::Slot slot);
  const SlotSet& due_slots();
  bool failed_too_often(const std::vector<Failure>& failures);
  void apply_failure_action();
  void finish(size_t stuck);
  void await_promotion();
  void end_rebalance(std::string message);
  void recheck_reached();
  void resume();

  Updater& updater_;
  Summary& slots_;
  PassContext& pass_;
  store::Budget& budget_;
  SlotSet due_canaries_;
  std::optional<model::TaskId> last_failed_;
};

// Brings the summary up to date for one slot. Returns whether it may have a swap to make.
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
  Phase phase{pass_.service->spec_version, model::is_waiting(*pass_.service),
              pass_.draft.cluster()->spec.task_history_limit != 0, pass_.status};
  if (phase.status) {
    phase.status->message.clear();
    phase.status->failures = 0;
  }
  if (std::exchange(updater_.phase_, phase) != phase) slots_ = {};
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

// The parallelism also limits the slots that don't serve. Tasks that failed at first (say, during a
// registry outage) may all become ready at the same moment.
bool Updater::Pass::swap_slots() {
  const size_t down_max = pass_.config.parallelism == 0 ? SIZE_MAX : pass_.config.parallelism;
  add_first(down_max - std::min(down_max, slots_down()), slots_.queued, slots_.to_swap);
  SlotSet chosen;
  add_first(budget_.writes_left(), slots_.to_swap, chosen);
  add_first(kRoomRetries, slots_.roomless, chosen);
  for (const model::Slot slot : chosen) {
    const SwapObstacle obstacle = SlotUpdate(pass_, slot).swap(slots_down() < down_max);
    read(slot);
    if (obstacle == SwapObstacle::parallelism) slots_.queued.insert(slot);
    if (obstacle == SwapObstacle::room) slots_.roomless.insert(slot);
    budget_.charge(obstacle == SwapObstacle::room ? kReadsForRoom : 1);
    if (slots_.to_swap.erase(slot) != 0 && budget_.overrun()) break;
  }
  return slots_.to_swap.empty();
}

// The slots that still need a new task.
// A canary that has failed still counts, or a bad version would go through all slots.
const Updater::SlotSet& Updater::Pass::due_slots() {
  const SlotSet& due = with(Mark::due);
  if (!model::has_canary(*pass_.service)) return due;
  due_canaries_.clear();
  for (const model::Slot slot : with(Mark::canary)) {
    if (due.contains(slot)) due_canaries_.insert(slot);
  }
  size_t taken = with(Mark::canary).size();
  for (auto slot = due.begin(); slot != due.end() && taken < pass_.status->canary; ++slot)
    taken += due_canaries_.insert(*slot).second;
  return due_canaries_;
}

// Adopts the slots that the previous update began but didn't finish.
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
  // When continuing an earlier update, measure failures against all slots, since the others are
  // already updated.
  model::UpdateStatus& status = *pass_.status;
  status.slots = !last && !due_slots().empty() ? due_slots().size() : slots_.count;
  if (status.canary != 0) status.slots = std::min(status.slots, status.canary);
  if (!last) updater_.phase_.status->slots = status.slots;  // then no mark has depended on it
  return true;
}

// Slots that don't serve go first, since they have nothing to lose.
bool Updater::Pass::begin_slots() {
  const SlotSet& due = due_slots();
  const size_t busy = with(Mark::busy).size();
  const size_t at_once =
      pass_.config.parallelism == 0 ? due.size() + busy : pass_.config.parallelism;
  if (busy >= at_once) return true;
  const size_t free = std::min(at_once - busy, due.size());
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

bool Updater::Pass::failed_too_often(const std::vector<Failure>& failures) {
  const bool moves = model::is_rebalancing(*pass_.service);  // an even spread is worth no failure
  if (pass_.config.failure_action == UpdateFailureAction::proceed && !moves) return false;
  for (const Failure& failure : failures) {
    const store::Row<model::Task> task = pass_.draft.task(failure.task);
    if (!moves && (!task || !task->made_for.rollout || pass_.match.outdated(*task))) continue;
    if (failure.ran_for && *failure.ran_for > pass_.config.monitor) continue;
    const bool may_end = pass_.spec->task.restart &&
                         pass_.spec->task.restart->condition != model::RestartCondition::any;
    if (may_end && task && task->status.state == model::TaskState::complete)
      continue;  // its work is done
    ++pass_.status->failures;
    last_failed_ = failure.task;
  }
  const SlotSet& overdue = with(Mark::overdue);
  if (!overdue.empty()) last_failed_ = slots_.facts.at(*overdue.rbegin()).overdue_task;
  if (!last_failed_) return false;
  const double failed = static_cast<double>(pass_.status->failures + overdue.size());
  const double slots = static_cast<double>(std::max<uint64_t>(pass_.status->slots, 1));
  return moves || failed / slots > pass_.config.max_failure_ratio;
}

void Updater::Pass::apply_failure_action() {
  std::string cause = " due to failure or early termination of task " + last_failed_->str();
  if (model::is_rebalancing(*pass_.service)) {
    return end_rebalance("rebalance began, but was given up" + cause);
  }
  const bool rolling_back = pass_.is_rollback();
  if (!rolling_back && pass_.config.failure_action == UpdateFailureAction::rollback) {
    model::Service service = *pass_.service;
    service.update_status = pass_.status;
    const Status begun =
        roll_back(pass_.draft, service, Afterwards::nothing, "update rolled back" + cause);
    if (begun) return;
    if (service.previous_spec_version != 0) cause += "; can't roll back: " + begun.error().message;
  }
  pass_.status->state = rolling_back ? UpdateState::rollback_paused : UpdateState::paused;
  pass_.status->message = (rolling_back ? "rollback paused" : "update paused") + cause;
}

// `stuck` slots keep their old task because the new one keeps failing. After the progress deadline,
// the update completes and reports them.
void Updater::Pass::finish(size_t stuck) {
  const bool long_delay = pass_.config.delay >= pass_.config.monitor;
  const model::Nanoseconds watched =
      stuck + slots_down() > 0
          ? pass_.deadline
          : (long_delay ? pass_.config.delay + std::chrono::seconds(1) : pass_.config.monitor);
  // Wait even if no task had to change: clients that follow a rollback must see it begin, or they
  // report a failure (moby 35312).
  const model::WallTime end = std::max(slots_.last_settled, pass_.status->started_at) + watched;
  if (end > pass_.now) {
    updater_.ends_at_ = end;
    return;
  }
  if (model::is_rebalancing(*pass_.service))
    return end_rebalance(stuck == 0 ? "rebalance completed"
                                    : "rebalance ended, but not all tasks moved");
  const bool rolled_back = pass_.is_rollback();
  pass_.status->state = rolled_back ? UpdateState::rollback_completed : UpdateState::completed;
  pass_.status->message = rolled_back ? kRollbackCompleted : kCompleted;
  if (stuck > 0) {
    pass_.status->message += ", but " + std::to_string(stuck) + " of " +
                             std::to_string(slots_.count) +
                             " slots keep their old task: the new one does not start";
  }
  pass_.status->completed_at = pass_.now;
  // A rollback's spec may have run before. Doubting it now would make the rejected one the fallback.
  pass_.status->reached = stuck == 0 && (pass_.status->reached || has(Mark::proven));
}

// Says how the canaries are, once they have been watched for the monitoring period.
void Updater::Pass::await_promotion() {
  const model::WallTime end =
      std::max(slots_.last_settled, pass_.status->started_at) + pass_.config.monitor;
  if (end > pass_.now && !pass_.status->message.starts_with(model::kWaitsForPromotion)) {
    updater_.ends_at_ = end;
    return;
  }
  const size_t canaries = with(Mark::canary).size();
  const size_t missing = canaries - with(Mark::canary_serves).size();
  pass_.status->message = std::string(model::kWaitsForPromotion) + ": the new version is in " +
                          std::to_string(canaries) + (canaries == 1 ? " slot" : " slots");
  if (missing > 0) pass_.status->message += ", but doesn't run in " + std::to_string(missing);
}

// The next pass lets the tasks stay that have not moved.
void Updater::Pass::end_rebalance(std::string message) {
  pass_.status->state = UpdateState::completed;
  pass_.status->message = std::move(message);
  pass_.status->completed_at = pass_.now;
}

// An update may complete while slots keep their old task, or before anything ran. If the service
// converges later, the spec still counts as reached.
void Updater::Pass::recheck_reached() {
  if (has(Mark::due) || has(Mark::has_old) || pass_.status->canary != 0 || !has(Mark::proven))
    return;
  pass_.status->reached = true;
  if (pass_.status->state == UpdateState::completed) pass_.status->message = kCompleted;
  if (pass_.status->state == UpdateState::rollback_completed)
    pass_.status->message = kRollbackCompleted;
}

// Begins again because an old task has turned up, for example with a node that returns. A rollback
// stays the same rollback: an update would fall back to the previous spec, which is the rejected one.
void Updater::Pass::resume() {
  std::optional<model::UpdateStatus>& status = pass_.status;
  status = pass_.is_rollback()
               ? model::UpdateStatus{.state = UpdateState::rollback_started,
                                     .started_at = status->started_at,
                                     .message = "rollback in progress",
                                     .reached = status->reached}
               : model::UpdateStatus{.started_at = pass_.now,
                                     .message = std::string(model::kUpdateInProgress)};
}

Updater::Outcome Updater::Pass::run() {
  std::optional<model::UpdateStatus>& status = pass_.status;
  if (pass_.is_active() && !status->started_at) status->started_at = pass_.now;
  if (!read_slots()) return Outcome::unfinished;
  if (!pass_.is_active() && !pass_.is_paused() && !due_slots().empty()) {
    resume();
    return Outcome::watching;  // the changed row begins the next phase
  }
  if (!swap_slots()) return Outcome::unfinished;
  // An update completes without the tasks that wait for a node. Their failure counts until the spec has
  // run somewhere.
  const bool is_untried =
      status && status->state == UpdateState::completed && !status->reached && !has(Mark::proven);
  if (is_untried && failed_too_often(std::exchange(updater_.failures_, {}))) {
    status->completed_at = {};
    apply_failure_action();
    return Outcome::watching;
  }
  if (model::is_waiting(*pass_.service) || !pass_.is_active()) {
    updater_.failures_.clear();
    if (model::is_waiting(*pass_.service)) return Outcome::watching;
    if (status && !status->reached) recheck_reached();
    return has(Mark::swapping) || (status && !status->reached) ? Outcome::watching : Outcome::over;
  }
  if (pass_.is_adopting() && !adopt_slots()) return Outcome::unfinished;
  if (failed_too_often(std::exchange(updater_.failures_, {}))) {
    apply_failure_action();
  } else if (!due_slots().empty()) {
    if (!begin_slots()) return Outcome::unfinished;
  } else if (!has(Mark::busy) && has_all_slots()) {
    status->canary != 0 ? await_promotion() : finish(with(Mark::has_old).size());
  }
  return Outcome::watching;
}

Updater::Outcome Updater::advance(store::Draft& draft, model::ServiceId id, model::WallTime now,
                                  model::IdSource& ids, store::Budget& budget) {
  PassContext pass(draft, id, now, ids);
  ends_at_.reset();
  const Outcome outcome = Pass(*this, pass, budget).run();
  model::Service service = *draft.service(id);
  if (service.spec_version != pass.service->spec_version)
    return outcome;  // a rollback has its own status
  service.update_status = pass.status;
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
    if (!task->wanted() && !task->stops_for.lost_node) return;  // the latter may be about to return
    ++wanted;
    outdated |= task->stops_for.successor || match.judge(*task) != Match::Verdict::current;
  });
  return outdated || wanted > 1 || (wanted == 0 && view.specs_of(service.id).size() > 1);
}

}  // namespace skep::update
