// Sums up a service's slots. Of those that lag or fail, the first few speak for all.
// SPDX-License-Identifier: Apache-2.0
#include "core/update/standing.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "core/base/printable.hpp"
#include "core/health/health.hpp"
#include "core/model/stack.hpp"
#include "core/orchestrator/modes.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/serving.hpp"
#include "core/store/passwords.hpp"
#include "core/store/volumes.hpp"
#include "core/update/match.hpp"
#include "core/update/rollback.hpp"
#include "core/update/slot_update.hpp"

namespace skep::update {
namespace {

using model::ConditionKind;
using model::Task;
using model::TaskState;
using State = Standing::State;

constexpr uint64_t kSlotFailuresMax = 3;
constexpr std::chrono::seconds kUnplacedMax{30};
// For a task that listened before its ports were moved. Any other may still be starting.
constexpr std::chrono::seconds kClosedPortMax{10};
// For a new task that listens, but not on a port that it has taken over. Its node has waited for that too.
constexpr std::chrono::seconds kStrayPortMax{20};
// Many files have checks that are too strict for a start, because Compose lets a container recover.
constexpr model::Nanoseconds kStartTimeMin = std::chrono::minutes(1);
constexpr size_t kSlotsExaminedMax = 32;

bool has_failed(const Task& task) {
  return (task.status.state == TaskState::failed && (!task.status.interrupted || task.gave_up)) ||
         task.status.state == TaskState::rejected;
}

void put_in(std::set<model::Slot>& slots, model::Slot slot, bool belongs) {
  belongs ? void(slots.insert(slot)) : void(slots.erase(slot));
}

}  // namespace

bool is_held_up(const store::View& view, const Task& task) {
  const model::Conditions& conditions = task.status.conditions;
  if (task.ended()) return false;
  // Later steps come after the old task's stop, so a failure there can't wait.
  if (task.node)
    return store::is_silent(view, task.node) ||
           (task.status.state == TaskState::preparing && conditions.has(ConditionKind::retrying));
  if (conditions.has(ConditionKind::awaits_operation) || task.returns_to) return true;
  if (!conditions.has(ConditionKind::fits_no_node) && !conditions.has(ConditionKind::awaits_node))
    return false;
  const store::Row<model::ServiceSpec> spec = view.spec_of(task);
  return view.first<model::Node>([&](const model::Node& node) {
    return node.is_down() && !node.has_left() && !node.is_drained() &&
           model::satisfies_constraints(node, spec->task);
  }) != nullptr;
}

class Judge::Reading {
 public:
  Reading(Judge& judge, const store::View& view, const model::Service& service,
          const model::Watch& watch, model::WallTime now)
      : judge_(judge), view_(view), service_(service), watch_(watch), now_(now) {}

  void read(model::Slot slot) {
    const orchestrator::SlotRows rows = orchestrator::read_slot(view_, service_, slot, now_);
    // A global service has nothing to do on a node that takes no task.
    const bool counts =
        !rows.tasks.empty() && (!slot.node || (!store::is_silent(view_, slot.node) &&
                                               orchestrator::is_open(view_, service_, slot)));
    SlotFacts is;
    for (size_t i = 0; counts && i < rows.tasks.size(); ++i) add(rows.tasks[i], is);
    is.completed &= !is.runs;
    is.old_serves &= !is.runs && !is.completed;
    is.gave_up = rows.state == orchestrator::SlotState::given_up && is.ended && !is.completed;
    const SlotFacts was = std::exchange(judge_.facts_[slot], is);
    if (!counts) judge_.facts_.erase(slot);
    judge_.running_ += uint64_t{is.runs} - uint64_t{was.runs};
    judge_.completed_ += uint64_t{is.completed} - uint64_t{was.completed};
    judge_.old_serving_ += uint64_t{is.old_serves} - uint64_t{was.old_serves};
    judge_.deaf_ += uint64_t{is.is_deaf} - uint64_t{was.is_deaf};
    put_in(judge_.lagging_, slot, counts && (is.has_old || !(is.runs || is.completed)));
    put_in(judge_.failing_, slot, is.failures > 0 || is.gave_up || is.lacking);
  }

  Standing standing() {
    if (service_.is_scheduled()) return {State::up, "scheduled"};
    if (service_.is_dormant())
      return {State::up, service_.job->skipped ? "not run again" : "no longer scheduled"};
    const std::vector<const SlotFacts*> lagging = first_of(judge_.lagging_);
    const std::vector<const SlotFacts*> failing = first_of(judge_.failing_);
    const auto is_held = [&](const SlotFacts* slot) {
      return slot->next && slot->failures == 0 && is_held_up(view_, *slot->next);
    };
    const auto held = std::ranges::find_if(lagging, is_held);
    Standing result = failure(failing, held != lagging.end())
                          .value_or(progress(lagging, held == lagging.end() ? nullptr : *held));
    for (const SlotFacts* slot : failing) {
      if (slot->failures < kSlotFailuresMax) continue;
      result.is_looping = true;
      if (!result.task) result.task = slot->ended->id;
    }
    result.has_crashed = !failing.empty() && !service_.job;
    if (judge_.deaf_ > 0) result.text += ", but nothing listens on its published ports";
    result.has_finished = judge_.completed_ > 0 && judge_.completed_ == judge_.facts_.size() &&
                          spec_->task.restart &&
                          spec_->task.restart->condition != model::RestartCondition::any;
    result.text = model::printable(result.text);
    return result;
  }

 private:
  void add(const store::Row<Task>& task, SlotFacts& is) {
    const model::TaskStatus& status = task->status;
    const bool is_wanted = task->wanted() && !task->ended();
    const bool serves = is_wanted && status.state == TaskState::running && !status.is_unhealthy() &&
                        !status.interrupted && !store::is_silent(view_, task->node);
    if (!service_.job && match_.outdated(*task)) {
      is.has_old |= is_wanted;
      is.old_serves |= serves;
      return;
    }
    const bool is_recent = status.applied_at >= judge_.terms_.since;
    const bool is_done = status.state == TaskState::complete && task->served_ports.empty();
    if (has_failed(*task) || (status.state == TaskState::complete && !is_done)) {
      is.failures += is_recent && !status.conditions.is_lost();
      if (!is.ended || is.ended->status.applied_at <= status.applied_at) is.ended = task;
    }
    is.completed |= is_done;
    if (!is_wanted && !(task->stops_for.lost_node && !task->ended())) return;
    if (status.conditions.has(ConditionKind::edit_refused) &&
        task->meta.created_at >= judge_.terms_.since)
      is.lacking = task;
    if (serves && !service_.job && !is_closed(*task)) {
      is.runs = true;
      is.is_deaf = status.conditions.has(ConditionKind::not_listening);
      judge_.last_start_ = std::max(judge_.last_start_, status.applied_at);
    } else if (is_wanted || !is.next) {
      is.next = task;
    }
  }

  // Says which port the running task owes, or returns "". Its node's condition comes a moment after a change that
  // keeps the task, so this also reads where it listens.
  std::string closed_port(const Task& task) const {
    const Terms& terms = judge_.terms_;
    if (terms.is_rollback || task.status.state != TaskState::running) return "";
    if (const auto* closed = task.status.conditions.find(ConditionKind::required_ports_closed))
      return closed->text;
    const std::vector<uint16_t>& open = task.status.listening_ports;
    if (!watch_.is_changed || !model::has_own_namespace(spec_->task) ||
        open.size() >= model::kListeningPortsMax)
      return "";
    const auto is_open = [&](uint16_t port) {
      return port >= model::kFirstRandomPort || std::ranges::count(open, port) > 0;
    };
    if (!terms.taken_ports.empty() && std::ranges::none_of(terms.taken_ports, is_open))
      return fmt::format("doesn't listen on the port that it has taken over: {}",
                         terms.taken_ports[0]);
    if (task.status.applied_at >= terms.since || open.empty()) return "";
    std::set<uint16_t> owed = model::required_ports(spec_->labels);
    owed.insert(task.served_ports.begin(), task.served_ports.end());
    const auto port = std::ranges::find_if_not(owed, is_open);
    return port == owed.end() ? "" : fmt::format("doesn't listen on its new port: {}", *port);
  }
  bool is_closed(const Task& task) const { return !closed_port(task).empty(); }

  std::vector<const SlotFacts*> first_of(const std::set<model::Slot>& slots) const {
    std::vector<const SlotFacts*> first;
    for (auto slot = slots.begin(); slot != slots.end() && first.size() < kSlotsExaminedMax; ++slot)
      first.push_back(&judge_.facts_.at(*slot));
    return first;
  }

  std::string error_of(const Task& task) const {
    model::Conditions conditions = task.status.conditions;
    store::StackPasswords(view_).apply(task, conditions);
    return conditions.error();
  }

  Standing failed_by(const Task& task) const {
    const bool has_ended_well = task.status.state == TaskState::complete;
    return {State::failed,
            has_ended_well ? "its program has ended with exit code 0" : error_of(task), task.id};
  }

  // The update has failed by its own rules, and its last task may be of a spec that is gone.
  Standing failed_update() const {
    store::Row<Task> last;
    view_.each_task_of_service(service_.id, [&](const store::Row<Task>& task) {
      const bool is_failure = has_failed(*task) || task->status.state == TaskState::complete;
      if (is_failure && task->status.applied_at >= judge_.terms_.since &&
          (!last || last->status.applied_at <= task->status.applied_at))
        last = task;
    });
    return last ? failed_by(*last) : Standing{State::failed, model::rollout_message(service_)};
  }

  std::optional<Standing> failure(const std::vector<const SlotFacts*>& failing,
                                  bool is_held) const {
    for (const SlotFacts* slot : failing) {
      if (slot->lacking) {
        const auto* refusal = slot->lacking->status.conditions.find(ConditionKind::edit_refused);
        return Standing{State::failed, "not all files have arrived in " + refusal->text};
      }
      if (slot->gave_up || (slot->failures >= kSlotFailuresMax && !slot->runs && !slot->completed))
        return failed_by(*slot->ended);
    }
    if (watch_.is_changed && !judge_.terms_.is_rollback && model::is_automatic_rollback(service_) &&
        (!service_.rollout->started_at || service_.rollout->started_at >= judge_.terms_.since))
      return failed_update();
    if (!model::is_paused(service_) || (is_held && failing.empty())) return std::nullopt;
    if (!failing.empty()) return failed_by(*failing.front()->ended);
    Standing result = failed_update();
    for (const SlotFacts* slot : first_of(judge_.lagging_)) {
      if (!result.task && slot->next) result = {State::failed, doing(*slot), slot->next->id};
    }
    return result;
  }

  std::string doing(const SlotFacts& slot) const {
    if (slot.failures > 0) return "restarting after: " + failed_by(*slot.ended).text;
    if (!slot.next) return "";
    const Task& task = *slot.next;
    const model::Conditions& conditions = task.status.conditions;
    if (const auto node = view_.node(task.node); task.node && store::is_silent(view_, task.node))
      return (node ? node->shown_name() : "its node") + " is down";
    if (is_closed(task))
      return "a task " + closed_port(task) +
             " (unless it is still starting, use the container's own port, open on 0.0.0.0)";
    std::string text = error_of(task);
    if (const auto* listener = conditions.find(ConditionKind::awaits_listener); text.empty())
      text = listener ? listener->text : std::string(model::task_state_name(task.status.state));
    if (conditions.has(ConditionKind::probe_failed) && !model::starts_as_in_compose(spec_->labels))
      text +=
          " (its name leads nowhere until it is healthy, unless it has the label "
          "skep.startup=compose)";
    return text;
  }

  // A node lets a task start for as long as it takes (model::kStartupLabel). If the replica ran before and is down
  // meanwhile, this is when its check would have called it unhealthy; else zero. A new image may be converting its
  // data, and wouldn't be taken back anyway. Only the node knows an image's own check.
  model::WallTime end_of_start(const SlotFacts& slot) const {
    const model::TaskStatus& status = slot.next->status;
    if (!status.conditions.has(ConditionKind::probe_failed) || slot.has_old || !watch_.is_changed ||
        watch_.was_broken || judge_.terms_.is_rollback ||
        !model::starts_as_in_compose(spec_->labels))
      return {};
    const auto check = health::effective_check(spec_->task.container.health_check, std::nullopt);
    const auto before = view_.spec({service_.id, service_.previous_spec_version});
    if (!check || !before || converting_spec(view_, service_, *before)) return {};
    return std::max(status.applied_at, judge_.terms_.since) +
           std::max(health::start_time(*check), kStartTimeMin);
  }

  // When a slot that can't get better by waiting counts as failed; zero: never.
  model::WallTime limit_of(const SlotFacts& slot) const {
    if (!slot.next || slot.failures > 0) return {};
    const model::TaskStatus& status = slot.next->status;
    const Terms& terms = judge_.terms_;
    if (status.conditions.has(ConditionKind::fits_no_node))
      return std::max({terms.since, status.applied_at, status.timestamp, judge_.last_start_}) +
             kUnplacedMax;
    if (!is_closed(*slot.next)) return end_of_start(slot);
    const bool may_be_starting =
        status.listening_ports.empty() && status.applied_at + kStartTimeMin >= terms.since;
    if (may_be_starting || !watch_.is_changed ||
        (terms.restarts_any && has_sidecars(view_, service_)))
      return {};
    if (status.applied_at < terms.since) return terms.since + kClosedPortMax;
    if (!terms.taken_ports.empty()) return status.applied_at + kStrayPortMax;
    // It was ready, and has closed the port since.
    return slot.next->served_ports.empty() ? model::WallTime()
                                           : status.applied_at + kStartTimeMin + kClosedPortMax;
  }

  uint64_t slots_wanted() const {
    if (const auto* mode = std::get_if<model::Replicated>(&spec_->mode)) return mode->replicas;
    const auto* job = std::get_if<model::ReplicatedJob>(&spec_->mode);
    return job ? job->total_completions : judge_.facts_.size();
  }

  // A global service that has no node is up only if it had none before either.
  std::optional<Standing> without_slots() const {
    if (!model::is_global(spec_->mode) || service_.job || !watch_.is_changed ||
        !judge_.facts_.empty() || spec_->settings.is_stopped)
      return std::nullopt;
    const auto node_for = [&](const model::ServiceSpec& spec, bool is_down) {
      return view_.first<model::Node>([&](const model::Node& node) {
        return node.is_down() == is_down && !node.has_left() && !node.is_drained() &&
               model::satisfies_constraints(node, spec.task);
      });
    };
    if (node_for(*spec_, false)) return std::nullopt;
    if (const auto node = node_for(*spec_, true))
      return Standing{.text = node->shown_name() + " is down", .is_held_up = true};
    const auto before = view_.spec({service_.id, service_.previous_spec_version});
    if (!before || !node_for(*before, false) || judge_.terms_.is_rollback) return std::nullopt;
    return Standing{State::failed, "no node meets its constraints"};
  }

  Standing progress(const std::vector<const SlotFacts*>& lagging, const SlotFacts* held) const {
    if (service_.wait) return {State::waiting, model::wait_message(*service_.wait)};
    if (service_.rollout && !service_.rollout->held_by.empty())
      return {.text = model::rollout_message(service_), .is_held_up = true};
    if (const std::optional<Standing> nowhere = without_slots()) return *nowhere;
    const uint64_t done = judge_.running_ + judge_.completed_, wanted = slots_wanted();
    std::string counts = fmt::format("{}/{}", done + judge_.old_serving_, wanted);
    if (done >= wanted && lagging.empty()) return settled(counts);
    if (judge_.old_serving_ > 0) counts += fmt::format(" serving, {} new", done);
    const auto rank = [](const SlotFacts* one) { return std::pair(one->failures, !!one->next); };
    const SlotFacts* slot =
        held || lagging.empty() ? held : *std::ranges::max_element(lagging, {}, rank);
    const std::string what = slot ? doing(*slot) : "";
    Standing result{.text = what.empty() ? counts : counts + ", " + what, .is_held_up = !!held};
    if (!slot || held) return result;
    if (const store::Row<Task>& task = slot->failures > 0 ? slot->ended : slot->next)
      result.task = task->id;
    result.changes_at = limit_of(*slot);
    const bool is_late = result.changes_at && result.changes_at <= now_;
    if (!is_late) return result;
    const char* advice = " (if it needs longer to start, raise its check's start_period)";
    return {State::failed, what + (end_of_start(*slot) ? advice : ""), result.task};
  }

  Standing settled(const std::string& counts) const {
    if (service_.job) return {State::up, counts + " completed"};
    const model::RestartPolicy restart = spec_->task.restart.value_or(model::RestartPolicy());
    if (judge_.completed_ > 0)
      return {State::up, counts + " ended with exit code 0" +
                             (restart.condition == model::RestartCondition::any
                                  ? ", and will start again; restart: \"no\" runs it once"
                                  : "")};
    // A new task that listens nowhere may still be starting. In an update, its node has waited as long already.
    const model::WallTime since = judge_.terms_.since,
                          listens_by = judge_.last_start_ + kStartTimeMin;
    const bool is_updated = service_.rollout && service_.rollout->started_at >= since;
    if (judge_.deaf_ > 0 && !is_updated && judge_.last_start_ >= since && now_ < listens_by)
      return {.text = counts + " running", .changes_at = listens_by};
    const model::WallTime end =
        std::max(judge_.last_start_, since) + spec_->update.value_or(model::UpdateConfig()).monitor;
    const bool is_watched =
        (!watch_.is_proven || !judge_.failing_.empty()) && judge_.running_ > 0 && now_ < end;
    if (!is_watched) return {State::up, counts + " running"};
    return {.text = counts + " running", .changes_at = end};
  }

  Judge& judge_;
  const store::View& view_;
  const model::Service& service_;
  const model::Watch& watch_;
  const model::WallTime now_;
  const store::Row<model::ServiceSpec> spec_ = view_.spec_of(service_);
  Match match_{view_, service_};
};

std::optional<Standing> Judge::judge(const store::View& view, const model::Service& service,
                                     const model::Watch& watch, const Terms& terms,
                                     model::WallTime now, store::Budget& budget) {
  if (spec_version_ != service.spec_version || terms_ != terms) {
    *this = {};
    spec_version_ = service.spec_version;
    terms_ = terms;
  }
  Reading reading(*this, view, service, watch, now);
  const auto read = [&](model::Slot slot) { reading.read(slot); };
  if (!scan_.catch_up(view, service.id, budget, read)) return std::nullopt;
  return reading.standing();
}

std::optional<Standing> standing_of(const store::View& view, const model::Service& service,
                                    const model::Watch& watch, const Terms& terms,
                                    model::WallTime now, size_t reads) {
  const store::Draft draft(view);
  store::Budget budget(draft, reads);
  return Judge().judge(view, service, watch, terms, now, budget);
}

}  // namespace skep::update
