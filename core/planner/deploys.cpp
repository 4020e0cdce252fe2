// The planner module that gives each deploy its outcome, and rolls a failed one back.
//
// It follows a stack while its newest revision is running, and then for as long as a label
// skep.rollback-within asks. The verdict comes from the rows alone (core/update/standing.hpp), so
// it doesn't depend on who leads, or on whether a client watches.
//
// The rules: docs/reference/deploys.md
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/deploys.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <map>

#include "core/planner/module.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/serving.hpp"
#include "core/store/releases.hpp"
#include "core/update/match.hpp"
#include "core/update/rollback.hpp"

namespace skep::planner {
namespace {

using model::Deploy;
using model::WallTime;
using update::Standing;
using Outcome = Deploy::Outcome;
using Judges = std::map<model::ServiceId, update::Judge>;

// A rollback that removes the failed task waits this long, so that a client can fetch its log.
constexpr std::chrono::seconds kLogWait{3};
constexpr size_t kWhyBytesMax = 1024;

// The label counts as it is now, since a person may add it after the deploy.
model::Nanoseconds rollback_window(const store::View& view, const std::string& name) {
  const store::Row<model::Service> service = view.service_by_name(name);
  return service ? view.spec_of(*service)->settings.rollback_within : model::Nanoseconds();
}

// One look at a stack's newest revision.
class Verdict {
 public:
  Verdict(store::Draft& draft, model::StackRevision revision, WallTime now, model::IdSource& ids)
      : draft_(draft), revision_(std::move(revision)), now_(now), ids_(ids) {}

  // Returns false if the budget ran out.
  bool give(Judges& judges, store::Budget& budget) {
    if (!deploy_.begun_at) {
      deploy_.begun_at = now_;
      deploy_.deadline = now_ + deploy_.timeout;
      draft_.put(revision_);
    }
    const bool runs = deploy_.outcome == Outcome::running;
    if (!runs && (deploy_.outcome != Outcome::good || deploy_.failed_at || !is_on_trial()))
      return true;
    if (is_changed_by_hand()) {
      if (runs) end_as(Outcome::superseded);
      return true;
    }
    for (const model::Watch& watch : deploy_.watched) {
      if (deploy_.failed_at) break;
      const store::Row<model::Service> service = draft_.service_by_name(watch.service);
      budget.set_weight(draft_.weight_max(service->id));
      const auto standing = judges[service->id].judge(
          draft_, *service, watch, requests::terms_of(draft_, revision_, *service, now_), now_,
          budget);
      if (!standing) return false;
      seen_.push_back({&watch, service, *standing});
    }
    if (!deploy_.failed_at) look_for_late_failure();
    if (!deploy_.failed_at && runs) weigh();
    if (deploy_.failed_at) conclude();
    if (deploy_.outcome == Outcome::good && !deploy_.failed_at) is_on_trial();
    return true;
  }

  // When to look again even if no row changes. Zero: the stack needs no further look.
  WallTime next_look() const { return next_look_; }

 private:
  struct Seen {
    const model::Watch* watch;
    store::Row<model::Service> service;
    Standing standing;
  };

  void look_at(WallTime time) {
    if (time && (!next_look_ || time < next_look_)) next_look_ = time;
  }

  // When a late failure of this service no longer leads back; zero if it never does.
  WallTime end_of_trial(const model::Watch& watch) const {
    const model::Nanoseconds window = rollback_window(draft_, watch.service);
    const bool may_go_back = deploy_.base != 0 && revision_.rollback_to == 0 && watch.is_changed;
    return may_go_back && now_ < deploy_.begun_at + window ? deploy_.begun_at + window : WallTime();
  }
  bool is_on_trial() {
    for (const model::Watch& watch : deploy_.watched) look_at(end_of_trial(watch));
    return static_cast<bool>(next_look_);
  }

  // A person has taken over. Scaling is no reason to give up the way back.
  bool is_changed_by_hand() const {
    return std::ranges::any_of(deploy_.watched, [&](const model::Watch& watch) {
      const store::Row<model::Service> service = draft_.service_by_name(watch.service);
      if (!service) return true;
      const store::Row<model::ServiceSpec> spec = draft_.spec_of(*service);
      return model::stack_name(spec->labels) != revision_.stack ||
             (watch.is_changed && !model::is_automatic_rollback(*service) &&
              update::replaces_tasks(revision_.spec_of(watch.service)->task, spec->task));
    });
  }

  void end_as(Outcome outcome) {
    deploy_.outcome = outcome;
    next_look_ = {};
    draft_.put(revision_);
  }

  void blame(const Seen& one, const std::string& what) {
    deploy_.failed_at = now_;
    deploy_.culprit = one.service->name;
    deploy_.task = one.standing.task;
    deploy_.why = one.service->name + what.substr(0, kWhyBytesMax);
  }

  const model::FailingService* failing_site(const std::string& service) const {
    const std::vector<model::FailingService>& all = cluster_->failing_services;
    const auto found = std::ranges::find(all, service, &model::FailingService::service);
    return found == all.end() ? nullptr : &*found;
  }

  // Why a late failure may not be this deploy's fault, or a rollback may do harm; else "".
  std::string doubt_about(const Seen& culprit) const {
    if (const auto node = draft_.first<model::Node>([](const model::Node& one) {
          return one.is_down() && !one.is_drained() && !one.has_left();
        }))
      return node->shown_name() + " is down";
    const store::Row<model::StackRevision> before =
        store::revision_of(draft_, revision_.stack, deploy_.base);
    for (const Seen& other : seen_) {
      const std::string& name = other.service->name;
      if (!other.watch->is_changed &&
          (other.standing.state != Standing::State::up || failing_site(name)))
        return name + " fails too, and wasn't changed";
      const model::ServiceSpec* earlier = before ? before->spec_of(name) : nullptr;
      if (&other != &culprit && earlier &&
          update::converting_spec(draft_, *other.service, *earlier))
        return "the new image of " + name + " may have converted its data";
    }
    return "";
  }

  void look_for_late_failure() {
    for (const Seen& one : seen_) {
      if (!end_of_trial(*one.watch)) continue;
      const model::FailingService* site = failing_site(one.service->name);
      const store::Row<model::Task> task = draft_.task(one.standing.task);
      const bool is_down = one.standing.state == Standing::State::failed && task && task->ended();
      const bool crashes = deploy_.outcome == Outcome::good && (one.standing.is_looping || is_down);
      if (!crashes && (!site || site->since < deploy_.begun_at)) continue;
      const std::string what =
          crashes ? " keeps crashing" : fmt::format(" fails {} % of requests", site->percent);
      if (const std::string doubt = doubt_about(one); !doubt.empty()) {
        deploy_.why = one.service->name + what + "; it stays, because " + doubt;
        return draft_.put(revision_);
      }
      is_late_ = true;
      return blame(one, what);
    }
  }

  void weigh() {
    const Seen *late = nullptr, *blocked = nullptr;
    bool is_held_up = false;
    for (const Seen& one : seen_) {
      const Standing& standing = one.standing;
      if (standing.state == Standing::State::failed)
        return blame(one, " has failed: " + standing.text);
      if (standing.state == Standing::State::up || (standing.is_held_up && !one.watch->is_changed))
        continue;
      look_at(standing.changes_at);
      is_held_up |= standing.is_held_up;
      if (standing.is_held_up) {
        if (model::is_paused(*one.service)) give_more_time(*one.service);
      } else if (one.service->wait) {
        blocked = &one;
      } else if (!late || (one.watch->is_changed && !late->watch->is_changed)) {
        late = &one;
      }
    }
    if (!late && !blocked && !is_held_up) return end_as(Outcome::good);
    if (!late && is_held_up) return wait_on();
    const Seen& last = late ? *late : *blocked;
    if (now_ >= deploy_.deadline) return blame(last, " wasn't up in time: " + last.standing.text);
    look_at(deploy_.deadline);
  }

  // Keeps at least half of the timeout for when the node or the registry is back.
  void wait_on() {
    const model::Nanoseconds half = std::max<model::Nanoseconds>(deploy_.timeout / 2, kLogWait);
    if (deploy_.deadline <= now_ + half) {
      deploy_.deadline = now_ + 2 * half;
      draft_.put(revision_);
      for (const Seen& one : seen_) {
        if (one.standing.is_held_up) give_more_time(*draft_.service(one.service->id));
      }
    }
    look_at(deploy_.deadline + -half);
  }

  // An update's progress deadlines count from its start.
  void give_more_time(model::Service service) {
    if (!service.rollout || service.job || service.rollout->completed_at) return;
    if (model::is_paused(service)) service.rollout->enter(model::Rollout::Phase::rolling);
    service.rollout->started_at = now_;
    draft_.put(std::move(service));
  }

  // Whether the failed task's log would go with the rollback.
  bool loses_log(const model::StackChange& undo) const {
    const store::Row<model::Service> service = draft_.service_by_name(deploy_.culprit);
    const store::Row<model::ServiceSpec> spec = draft_.spec_of(*service);
    const auto restart = spec->task.restart.value_or(model::RestartPolicy()).condition;
    return deploy_.task && (service->job || restart != model::RestartCondition::any ||
                            std::ranges::count(undo.removed, service->name) > 0);
  }

  void stay(const std::string& because, std::vector<std::string> kept = {}) {
    deploy_.kept = std::move(kept);
    if (!because.empty()) deploy_.why += "; nothing was rolled back, because " + because;
    end_as(Outcome::failed);
  }

  // The rollback goes on watching what it has kept, and takes that back too if it crashes.
  void hand_on(Deploy& back) const {
    back.base = deploy_.base;
    back.goes_back = !deploy_.kept.empty();
    for (const std::string& name : deploy_.kept) {
      std::erase_if(back.watched, [&](const model::Watch& one) { return one.service == name; });
      back.watched.push_back(*deploy_.watch_of(name));
    }
    std::ranges::sort(back.watched, {}, &model::Watch::service);
  }

  void conclude() {
    const model::ServiceSpec& spec = *revision_.spec_of(deploy_.culprit);
    if (!is_late_) {
      if (!deploy_.goes_back || deploy_.base == 0) return stay("");
      if (deploy_.watch_of(spec.name)->is_changed && model::names_failure_action(spec) &&
          spec.update->failure_action != model::UpdateFailureAction::rollback)
        return stay("its failure_action says so");
    }
    // A service can't get two specs in one transaction.
    if (std::ranges::any_of(deploy_.watched, [&](const model::Watch& one) {
          return draft_.service_by_name(one.service)->meta.version == 0;
        })) {
      look_at(now_ + std::chrono::milliseconds(1));
      return draft_.put(revision_);
    }
    std::vector<std::string> kept;
    // The label says that the former version can work with the new one's data.
    const bool consents = rollback_window(draft_, spec.name).count() > 0;
    const auto undo = requests::plan_undo(draft_, revision_.stack, consents ? spec.name : "", kept);
    if (!undo) return stay(undo.error().message);
    if (!is_late_ && loses_log(*undo) && now_ < deploy_.failed_at + kLogWait) {
      look_at(deploy_.failed_at + kLogWait);
      return draft_.put(revision_);
    }
    deploy_.kept = std::move(kept);
    store::Draft scratch(static_cast<const store::View&>(draft_));
    deploy_.outcome = Outcome::rolled_back;
    // Otherwise a change by hand would become a revision of its own, with the specs that have failed.
    for (model::ServiceSpec& one : revision_.services) {
      const store::Row<model::Service> service = draft_.service_by_name(one.name);
      if (service && !model::is_automatic_rollback(*service)) one = *draft_.spec_of(*service);
    }
    scratch.put(revision_);
    const Status done = requests::change_stack(scratch, *undo, ids_, now_);
    if (!done) return stay("that is refused: " + done.error().message);
    model::StackRevision back = *store::newest_revision(scratch, revision_.stack);
    if (back.rollback_to == 0 || back.number == revision_.number) return stay("", deploy_.kept);
    hand_on(back.deploy);
    scratch.put(std::move(back));
    draft_.repeat_changes_of(scratch);
    next_look_ = {};
  }

  store::Draft& draft_;
  model::StackRevision revision_;
  Deploy& deploy_ = revision_.deploy;
  const WallTime now_;
  model::IdSource& ids_;
  const store::Row<model::Cluster> cluster_ = draft_.cluster();
  std::vector<Seen> seen_;
  bool is_late_ = false;  // the label skep.rollback-within asks for the rollback
  WallTime next_look_;
};

class Deploys final : public Module {
 public:
  explicit Deploys(model::IdSource& ids) : ids_(ids) {}

  std::string_view name() const override { return "deploys"; }

  void start(const store::View& view) override {
    view.each<model::StackRevision>([&](const store::Row<model::StackRevision>& revision) {
      if (may_need_verdict(view, *revision)) due_.defer(revision->stack);
    });
  }

  void on_row(const store::View& view, const store::RowChange& change) override {
    const auto* revision = std::get_if<Change<model::StackRevision>>(&change);
    if (revision &&
        (followed_.contains(revision->row().stack) || may_need_verdict(view, revision->row())))
      due_.insert(revision->row().stack);
  }

  void on_cluster(const store::View&, const Change<model::Cluster>& change) override {
    if (change.before && change.after &&
        change.before->failing_services != change.after->failing_services)
      wake_all();
  }

  void on_service(const store::View& view, const Change<model::Service>& change) override {
    const auto& [before, after] = change;
    if (before && after && before->spec_version != after->spec_version) {
      const store::Row<model::ServiceSpec> spec = view.spec_of(*after);
      if (spec && spec->settings.rollback_within.count() > 0)
        due_.insert(model::stack_name(spec->labels));
    }
    const auto stack = stack_of_.find(change.row().id);
    if (stack != stack_of_.end()) due_.insert(stack->second);
  }

  void on_node(const store::View& view, const Change<model::Node>& change) override {
    const auto& [before, after] = change;
    if (followed_.empty() || !before ||
        (after && before->status.state == after->status.state &&
         before->spec.availability == after->spec.availability))
      return;
    wake_all();
    view.each_task_of_node(before->id, [this](const auto& task) { follow_task(*task); });
  }

  void on_task(const store::View&, const Change<model::Task>& change) override {
    follow_task(change.row());
  }

  void decide(store::Draft& draft, WallTime now, Batch& batch) override {
    for (const auto& [stack, followed] : followed_) {
      if (followed.next_look && followed.next_look <= now) due_.insert(stack);
    }
    due_.work_off(draft, batch, [&](const std::string& stack, store::Budget& budget) {
      const store::Row<model::StackRevision> revision = store::newest_revision(draft, stack);
      Followed& followed = followed_[stack];
      bool is_done = true;
      followed.next_look = {};
      if (revision && may_need_verdict(draft, *revision)) {
        Verdict verdict(draft, *revision, now, ids_);
        is_done = verdict.give(followed.judges, budget);
        if (is_done) followed.next_look = verdict.next_look();
      }
      for (const auto& judge : followed.judges) stack_of_[judge.first] = stack;
      if (is_done && !followed.next_look) forget(stack);
      return is_done;
    });
  }

  std::optional<WallTime> next_deadline() const override {
    std::optional<WallTime> next;
    for (const auto& [stack, followed] : followed_) {
      if (followed.next_look)
        next = std::min(followed.next_look, next.value_or(followed.next_look));
    }
    return next;
  }

 private:
  struct Followed {
    Judges judges;
    WallTime next_look;
  };

  static bool may_need_verdict(const store::View& view, const model::StackRevision& revision) {
    const auto has_label = [&](const model::Watch& watch) {
      return rollback_window(view, watch.service).count() > 0;
    };
    return revision.deploy.outcome == Outcome::running ||
           (revision.deploy.outcome == Outcome::good && revision.deploy.base != 0 &&
            std::ranges::any_of(revision.deploy.watched, has_label));
  }

  void wake_all() {
    for (const auto& followed : followed_) due_.insert(followed.first);
  }

  void follow_task(const model::Task& task) {
    const auto stack = stack_of_.find(task.service);
    if (stack == stack_of_.end()) return;
    followed_.at(stack->second).judges[task.service].slot_changed(task.slot);
    due_.insert(stack->second);
  }

  void forget(const std::string& stack) {
    std::erase_if(stack_of_, [&](const auto& one) { return one.second == stack; });
    followed_.erase(stack);
  }

  model::IdSource& ids_;
  DueSet<std::string> due_;
  std::map<std::string, Followed> followed_;
  std::map<model::ServiceId, std::string> stack_of_;  // for the services of `followed_`
};

}  // namespace

std::unique_ptr<Module> make_deploys(model::IdSource& ids) {
  return std::make_unique<Deploys>(ids);
}

}  // namespace skep::planner
