// Everything follows from the rows, so a new leader continues each wait.
// SPDX-License-Identifier: Apache-2.0
#include "core/update/conditions.hpp"

#include <deque>
#include <map>

#include "core/model/dependencies.hpp"
#include "core/model/modes.hpp"
#include "core/model/rollout.hpp"
#include "core/orchestrator/modes.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/store/volumes.hpp"
#include "core/update/match.hpp"

namespace skep::update {
namespace {

using model::TaskState;
using orchestrator::SlotState;
using Condition = model::Dependency::Condition;

// A task with a health check is starting until the check has passed.
bool task_meets(const store::View& view, const model::Task& task, SlotState slot,
                Condition condition) {
  const model::TaskStatus& status = task.status;
  // A program that has done its work is as healthy as it will get, unless it is restarted.
  if (status.state == TaskState::complete)
    return condition != Condition::healthy || slot != SlotState::active;
  if (condition == Condition::completed || !task.wanted() || store::is_silent(view, task.node))
    return false;
  if (condition == Condition::healthy)
    return status.state == TaskState::running && !status.unhealthy;
  return status.state == TaskState::running ||
         (status.state == TaskState::starting && status.health_checked);
}

bool service_meets(const store::View& view, const model::Service& service, Condition condition,
                   model::WallTime now) {
  if (model::is_waiting(service)) return false;
  if (service.job && service.job->skipped) return true;
  const orchestrator::Slots slots = orchestrator::slots_of(view, service, {}, now);
  if (slots.empty()) return !model::is_global(view.spec_of(service)->mode);  // it is scaled to 0
  Match match(view, service);
  bool any = false;
  for (const auto& [slot, rows] : slots) {
    // A node that gets no new tasks keeps its old one, or stays without.
    const bool open = orchestrator::is_open(view, service, slot);
    bool meets = false;
    for (const store::Row<model::Task>& task : rows.tasks) {
      if (!match.outdated(*task)) {
        meets = meets || task_meets(view, *task, rows.state, condition);
      } else if (open && task->wanted()) {
        return false;
      }
    }
    const bool owed = open || rows.state == SlotState::active;
    if (condition == Condition::completed && owed && !meets) return false;
    any = any || meets;
  }
  return any;
}

// Whether an update of `other` failed and was taken back while `service` waited. The current version
// of `other` is then not the one that was awaited.
bool fell_back_meanwhile(const model::Service& other, const model::Service& service) {
  const std::optional<model::UpdateStatus>& status = other.update_status;
  if (!status || status->state < model::UpdateState::rollback_started) return false;
  if (other.previous_spec_version != 0) return false;  // a rollback by hand keeps one
  model::WallTime since = service.meta.created_at;
  if (service.update_status) since = service.update_status->started_at;
  if (service.job) since = service.job->last_execution;
  // A time that is still unset will be that of this decision.
  return !status->started_at || (since && status->started_at > since);
}

}  // namespace

Status check_dependencies(const store::View& view, const model::ServiceSpec& spec) {
  const std::string own = store::lower_case(spec.name);
  std::map<std::string, std::string> reached_from;
  for (std::deque<const model::ServiceSpec*> queue{&spec}; !queue.empty(); queue.pop_front()) {
    const std::string from = store::lower_case(queue.front()->name);
    for (const model::Dependency& dependency : model::dependencies_of(*queue.front())) {
      const std::string name = store::lower_case(dependency.service);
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

std::string unmet_dependency(const store::View& view, const model::Service& service,
                             model::WallTime now) {
  for (const model::Dependency& dependency : model::dependencies_of(*view.spec_of(service))) {
    const std::string text = model::waiting_text(dependency);
    const store::Row<model::Service> other = view.service_by_name(dependency.service);
    if (!other) return text + " (there is no such service)";
    if (fell_back_meanwhile(*other, service)) return text + " (its update was rolled back)";
    if (service_meets(view, *other, dependency.condition, now)) continue;
    const bool failed =
        other->update_status && other->update_status->state == model::UpdateState::paused;
    return text + (failed ? " (it has failed)" : "");
  }
  return {};
}

}  // namespace skep::update
