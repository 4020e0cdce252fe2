// Checks the dependencies between services. All results are computed from the stored rows, so a
// leader change doesn't affect a service that waits.
// SPDX-License-Identifier: Apache-2.0
#include "core/update/conditions.hpp"

#include <deque>
#include <map>
#include <utility>

#include "core/base/text.hpp"
#include "core/orchestrator/modes.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/rules/modes.hpp"
#include "core/scheduler/volume_fit.hpp"
#include "core/store/volumes.hpp"
#include "core/update/match.hpp"

namespace skep::update {
namespace {

using model::TaskState;
using orchestrator::SlotState;
using Condition = model::Dependency::Condition;

// Whether the task meets a dependency's condition. A task with a health check stays in the state
// `starting` until the check passes, but counts as started.
bool task_meets(const store::View& view, const model::Task& task, SlotState slot,
                Condition condition) {
  const model::TaskStatus& status = task.status;
  // A task that has completed also counts as healthy, unless it is going to be restarted.
  if (status.state == TaskState::complete)
    return condition != Condition::healthy || slot != SlotState::active;
  if (condition == Condition::completed || !task.wanted() || store::is_silent(view, task.node))
    return false;
  // Don't count a task that is about to be stopped because it lost access to a cluster volume. It
  // may still be reported as running, for example when its node comes back after an outage.
  if (scheduler::must_stop_for_volume(view, task)) return false;
  if (condition == Condition::healthy)
    return status.state == TaskState::running && !status.is_unhealthy();
  return status.state == TaskState::running ||
         (status.state == TaskState::starting && status.health_checked);
}

// How many slots the service has once they are all created. For a global service, that is the
// number of nodes on which it may start a new task.
uint64_t slots_asked_for(const store::View& view, const model::ServiceSpec& spec) {
  store::Totals asked;
  asked.count(&spec, 1);
  if (model::is_global(spec.mode)) {
    view.each_node([&](const store::Row<model::Node>& node) {
      asked.nodes += model::node_fit(spec, *node) == model::NodeFit::run;
    });
  }
  return asked.slots();
}

// Whether the dependency `other` was rolled back automatically while `service` waited for it. Its
// current version is then not the one that was awaited.
bool fell_back_meanwhile(const model::Service& other, const model::Service& service) {
  if (!model::is_automatic_rollback(other)) return false;
  model::WallTime since = service.meta.created_at;
  if (service.rollout) since = service.rollout->started_at;
  if (service.job) since = service.job->last_execution;
  // Check whether the rollback of `other` began after `service` started waiting for it. An unset
  // timestamp means "now": the leader is still preparing that change, and fills in the time later.
  return !other.rollout->started_at || (since && other.rollout->started_at > since);
}

}  // namespace

Status check_dependencies(const store::View& view, const model::ServiceSpec& spec) {
  const std::string own = model::lower_case(spec.name);
  std::map<std::string, std::string> reached_from;
  constexpr size_t kLinksMax = 1024;  // a deploy makes this search for each of its services
  size_t links = 0;
  for (std::deque<const model::ServiceSpec*> queue{&spec}; !queue.empty(); queue.pop_front()) {
    const std::string from = model::lower_case(queue.front()->name);
    for (const model::Dependency& dependency : queue.front()->settings.dependencies) {
      const std::string name = model::lower_case(dependency.service);
      if (++links > kLinksMax) {
        return fail(ErrorKind::invalid,
                    "service " + spec.name +
                        " has more than 1024 direct and indirect dependencies; name fewer");
      }
      if (name == own) {
        std::string path = own;
        for (std::string at = from; at != own; at = reached_from[at]) path.insert(0, at + " -> ");
        return fail(ErrorKind::invalid, "the dependencies " + own + " -> " + path +
                                            " form a cycle; remove one of them");
      }
      const store::Row<model::Service> other = view.service_by_name(name);
      if (other && reached_from.emplace(name, from).second)
        queue.push_back(view.spec_of(*other).get());
    }
  }
  return {};
}

std::optional<bool> Readiness::meets(const store::View& view, const model::Service& service,
                                     Condition condition, model::WallTime now,
                                     store::Budget& budget) {
  if (service.wait) return false;
  if (service.is_dormant()) return true;
  const store::Row<model::ServiceSpec> spec = view.spec_of(service);
  if (!model::is_global(spec->mode) && slots_asked_for(view, *spec) == 0) return true;
  Match match(view, service);
  const auto read = [&](model::Slot slot) {
    const orchestrator::SlotRows rows = orchestrator::read_slot(view, service, slot, now);
    Facts is{};
    // `open` means that the slot exists and can get a new task. A global service's slot can't while
    // its node isn't eligible, so don't wait for such a slot to be updated.
    is[open] = !rows.tasks.empty() && orchestrator::is_open(view, service, slot);
    for (const store::Row<model::Task>& task : rows.tasks) {
      if (match.outdated(*task)) {
        is[outdated] |= is[open] && task->wanted();
        continue;
      }
      for (const Fact fact : {started, healthy, completed})
        is[fact] |= task_meets(view, *task, rows.state, static_cast<Condition>(fact));
    }
    is[owed] = (is[open] || rows.state == SlotState::active) && !is[completed];
    const Facts was = std::exchange(facts_[slot], is);
    for (size_t fact = 0; fact < is.size(); ++fact)
      slots_with_[fact] = slots_with_[fact] + is[fact] - was[fact];
    if (rows.tasks.empty()) facts_.erase(slot);
  };
  if (!scan_.catch_up(view, service.id, budget, read)) return std::nullopt;
  if (slots_with_[outdated] > 0 || slots_with_[static_cast<Fact>(condition)] == 0) return false;
  return condition != Condition::completed ||
         (slots_with_[owed] == 0 && slots_with_[open] >= slots_asked_for(view, *spec));
}

bool recheck_wait(const store::View& view, model::Service& service, AwaitedServices& awaited,
                  model::WallTime now, store::Budget& budget) {
  using Reason = model::DependencyWait::Reason;
  for (const model::Dependency& dependency : view.spec_of(service)->settings.dependencies) {
    const store::Row<model::Service> other = view.service_by_name(dependency.service);
    Reason reason = Reason::not_ready;
    if (!other) {
      reason = Reason::missing;
    } else if (fell_back_meanwhile(*other, service)) {
      reason = Reason::rolled_back;
    } else {
      const std::optional<bool> met =
          awaited[other->id].meets(view, *other, dependency.condition, now, budget);
      if (!met) return false;
      if (*met) continue;
      if (model::is_paused(*other) && !model::is_rollback(*other)) reason = Reason::failed;
    }
    service.wait = model::DependencyWait{dependency, reason};
    return true;
  }
  service.wait.reset();
  if (service.rollout) service.rollout->started_at = now;  // progress deadlines count from here
  return true;
}

}  // namespace skep::update
