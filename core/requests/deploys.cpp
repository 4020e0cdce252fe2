// Compares a stack's revisions, to see which services a deploy has changed, and which specs have run well.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/deploys.hpp"

#include <algorithm>

#include "core/rules/networks.hpp"
#include "core/rules/serving.hpp"
#include "core/store/releases.hpp"
#include "core/update/match.hpp"
#include "core/update/rollback.hpp"

namespace skep::requests {
namespace {

using model::ServiceSpec;
using Outcome = model::Deploy::Outcome;

// A request runs on the leader's event loop, so it reads only this many slots of each service.
constexpr size_t kSlotsReadMax = 64;
// A service that has crashed this lately may only be between two crashes.
constexpr std::chrono::minutes kCalmTime{1};

// The spec of `service` in the stack's revision at `index`, if it has run well with that; else null.
const ServiceSpec* good_spec(const Stack& stack, size_t index, const std::string& service) {
  const model::StackRevision& revision = *stack.revisions[index];
  const ServiceSpec* spec = revision.spec_of(service);
  if (!spec || spec->settings.is_stopped) return nullptr;
  const bool was_undone = index + 1 < stack.revisions.size() &&
                          stack.revisions[index + 1]->number == revision.number + 1 &&
                          stack.revisions[index + 1]->rollback_to != 0;
  const bool is_good = revision.deploy.outcome == Outcome::unjudged
                           ? !was_undone
                           : revision.deploy.outcome == Outcome::good &&
                                 revision.deploy.watch_of(service) != nullptr;
  return is_good ? spec : nullptr;
}

bool is_proven(const Stack& stack, const ServiceSpec& spec) {
  for (size_t index = 0; index < stack.revisions.size(); ++index) {
    const ServiceSpec* good = good_spec(stack, index, spec.name);
    const auto* mode = good ? std::get_if<model::Replicated>(&good->mode) : nullptr;
    if (good && !(mode && mode->replicas == 0) && !update::replaces_tasks(good->task, spec.task) &&
        model::ingress_ports_of(*good) == model::ingress_ports_of(spec) &&
        model::required_ports(good->labels) == model::required_ports(spec.labels))
      return true;
  }
  return false;
}

bool may_end(const ServiceSpec& spec) {
  return spec.task.restart && spec.task.restart->condition != model::RestartCondition::any;
}

// Whether a rollback to `earlier`, or a removal if that is null, would cut the service's work short or repeat it. A
// service that is no job may be a server that just isn't restarted, unless one of the two versions has completed.
bool would_harm_work(const store::View& view, const model::Service& service,
                     const ServiceSpec* earlier) {
  const ServiceSpec& own = *view.spec_of(service);
  if (!service.job && (!earlier || !may_end(own) || !may_end(*earlier) ||
                       earlier->mode.index() != own.mode.index()))
    return false;
  const auto begun = service.job ? model::TaskState::starting : model::TaskState::running;
  bool is_at_work = false, is_done = false, was_done = false;
  view.each_task_of_service(service.id, [&](const store::Row<model::Task>& task) {
    is_at_work |= task->wanted() && !task->ended() && task->status.state >= begun;
    if (service.job || task->status.state != model::TaskState::complete ||
        !task->served_ports.empty())
      return;
    is_done |= !update::replaces_tasks(view.spec_of(*task)->task, own.task);
    was_done |= !update::replaces_tasks(view.spec_of(*task)->task, earlier->task);
  });
  // Only the earlier version's task, if the history still has it, keeps that from running again.
  return service.job || was_done ? is_at_work : is_done;
}

// A new service may have converted the volume of one that the deploy has removed. It then stays in that one's place.
void keep_heirs(const store::View& view, const Stack& stack, model::StackRevision& target,
                std::vector<std::string>& kept) {
  for (const auto& [name, service] : stack.services) {
    if (target.spec_of(name) || !stack.revisions.back()->deploy.watch_of(name)) continue;
    const ServiceSpec& own = *view.spec_of(*service);
    const auto is_shared = [&](const model::Mount& mount) {
      return !mount.read_only && !mount.source.empty() &&
             std::ranges::count(own.task.container.mounts, mount.source, &model::Mount::source) > 0;
    };
    for (ServiceSpec& former : target.services) {
      if (stack.services.contains(former.name) ||
          std::ranges::none_of(former.task.container.mounts, is_shared) ||
          !update::converting_spec(view, *service, former))
        continue;
      former = own;
      kept.push_back(name);
      break;
    }
  }
}

// The container's ports to which `service` leads the published ports and sites that it has taken over from the revision
// `before`. Its tasks have no predecessors that could show which of these answered.
std::vector<uint16_t> taken_ports(const store::View& view, const model::StackRevision& before,
                                  const model::Service& service, const model::Watch& watch) {
  const ServiceSpec& spec = *view.spec_of(service);
  const bool is_new = service.spec_version == 1;
  std::set<uint16_t> ports;
  for (const ServiceSpec& former : before.services) {
    const bool is_same = former.name == spec.name;
    const bool is_woken = is_same && former.settings.is_stopped && !watch.is_proven;
    if (is_same && !is_new && !is_woken) continue;
    for (const model::PortConfig& old : former.endpoint.value_or(model::EndpointSpec()).ports) {
      for (const model::PortConfig& port : spec.endpoint.value_or(model::EndpointSpec()).ports) {
        if (port.protocol == model::PortProtocol::tcp && port.published != 0 &&
            port.on_node() == old.on_node())
          ports.insert(port.target);
      }
    }
    if (!model::required_ports(former.labels).empty() &&
        (is_same || (is_new && !view.service_by_name(former.name))))
      ports.merge(model::required_ports(spec.labels));
  }
  return {ports.begin(), ports.end()};
}

}  // namespace

std::set<std::string> services_up(const store::View& view, const Stack& stack,
                                  model::WallTime now) {
  std::set<std::string> up;
  for (const auto& [name, service] : stack.services) {
    const auto standing = update::standing_of(view, *service, {.is_proven = true},
                                              {now + -kCalmTime}, now, kSlotsReadMax);
    if (standing ? standing->state == update::Standing::State::up && !standing->has_crashed
                 : model::has_reached_spec(*service))
      up.insert(name);
  }
  return up;
}

std::vector<std::string> finished_among(const store::View& view, const Stack& stack,
                                        const model::StackChange& change) {
  std::vector<std::string> finished;
  if (!stack.revisions.empty() && stack.revisions.back()->deploy.outcome == Outcome::running)
    finished = stack.revisions.back()->deploy.kept;
  for (const auto& [name, service] : stack.services) {
    const auto next = std::ranges::find(change.services, name, &ServiceSpec::name);
    const bool goes = next == change.services.end()
                          ? std::ranges::count(change.removed, name) > 0
                          : next->mode.index() != view.spec_of(*service)->mode.index();
    if (!goes || service->job) continue;
    const auto standing =
        update::standing_of(view, *service, {.is_proven = true}, {}, {}, kSlotsReadMax);
    if (standing && standing->has_finished) finished.push_back(name);
  }
  return finished;
}

model::Deploy begin_deploy(const store::View& view, const Stack& before, const Stack& after,
                           const std::set<std::string>& up, const model::StackChange& change) {
  const model::Deploy last =
      before.revisions.empty() ? model::Deploy() : before.revisions.back()->deploy;
  const bool takes_over = last.outcome == Outcome::running && change.rollback_to == 0;
  const bool is_retry = after.newest() == before.newest();
  model::Deploy deploy{
      .outcome = Outcome::running,
      .base = change.rollback_to != 0  ? change.rollback_to
              : takes_over || is_retry ? last.base
                                       : before.newest(),
      .goes_back = change.goes_back,
      .timeout = change.timeout.count() > 0 ? change.timeout : model::kDeployTimeoutDefault,
      .backup = change.backup};
  for (const auto& [name, service] : after.services) {
    const auto old = before.services.find(name);
    const bool is_new = old == before.services.end() || old->second->id != service->id;
    const bool has_new_spec = is_new || old->second->spec_version != service->spec_version;
    const model::Watch* open = takes_over || is_retry ? last.watch_of(name) : nullptr;
    if (open && !open->is_changed) open = nullptr;
    const bool is_updating = service->rollout && service->rollout->is_active();
    if (!has_new_spec && !open && !up.contains(name) && (!is_updating || change.rollback_to != 0))
      continue;
    const store::Row<ServiceSpec> spec = view.spec_of(*service);
    // How the work that a rollback lets finish ends says nothing about the rollback.
    if (change.rollback_to != 0 && !has_new_spec && may_end(*spec)) continue;
    model::Watch watch{name, has_new_spec || open};
    watch.restarts = is_new || (open && open->restarts) || is_updating ||
                     (service->job && service->job->iteration == service->spec_version);
    watch.is_proven = !watch.is_changed || change.rollback_to != 0 || is_proven(before, *spec);
    watch.was_broken = open ? open->was_broken : watch.is_changed && !is_new && !up.contains(name);
    deploy.watched.push_back(std::move(watch));
  }
  return deploy;
}

update::Terms terms_of(const store::View& view, const model::StackRevision& revision,
                       const model::Service& service, model::WallTime now) {
  const model::Deploy& deploy = revision.deploy;
  update::Terms terms{deploy.begun_at ? deploy.begun_at : now, revision.rollback_to != 0,
                      std::ranges::any_of(deploy.watched, &model::Watch::restarts)};
  const model::Watch& watch = *deploy.watch_of(service.name);
  const auto base = store::revision_of(view, revision.stack, deploy.base);
  if (base && watch.is_changed) terms.taken_ports = taken_ports(view, *base, service, watch);
  return terms;
}

Result<model::StackChange> plan_undo(const store::View& view, const std::string& name,
                                     const std::string& consenting,
                                     std::vector<std::string>& kept) {
  const Stack stack = read_stack(view, name);
  const model::StackRevision& failed = *stack.revisions.back();
  const auto base =
      std::ranges::find(stack.revisions, failed.deploy.base, &model::StackRevision::number);
  if (base == stack.revisions.end())
    return fail(ErrorKind::not_found, "the revision before it is no longer in the history");
  model::StackRevision target = **base;
  for (ServiceSpec& spec : target.services) {
    const model::Watch* watch = failed.deploy.watch_of(spec.name);
    const auto present = stack.services.find(spec.name);
    if (present == stack.services.end()) continue;
    if (!watch || !watch->is_changed) {
      spec = *view.spec_of(*present->second);  // somebody may have scaled it meanwhile
      continue;
    }
    for (size_t end = base - stack.revisions.begin() + 1; watch->was_broken && end > 0; --end) {
      const ServiceSpec* good = good_spec(stack, end - 1, spec.name);
      if (!good) continue;
      spec = *good;
      if (stack.revisions[end - 1]->number < target.number) {
        target.number = stack.revisions[end - 1]->number;
        target.message = stack.revisions[end - 1]->message;
      }
      break;
    }
    const ServiceSpec& own = *view.spec_of(*present->second);
    if (const auto newer = spec.name == consenting
                               ? nullptr
                               : update::converting_spec(view, *present->second, spec)) {
      if (newer->task.container.image == own.task.container.image) kept.push_back(spec.name);
      spec = *newer;
    }
    if (would_harm_work(view, *present->second, &spec)) spec = own;
    // Somebody may have scaled the service meanwhile.
    if (own.mode != failed.spec_of(spec.name)->mode && own.mode.index() == spec.mode.index())
      spec.mode = own.mode;
  }
  keep_heirs(view, stack, target, kept);
  for (const auto& [added, service] : stack.services) {
    if (!target.spec_of(added) && would_harm_work(view, *service, nullptr))
      target.services.push_back(*view.spec_of(*service));
  }
  std::erase_if(target.services, [&](const ServiceSpec& spec) {
    const auto present = stack.services.find(spec.name);
    return (present == stack.services.end() ||
            view.spec_of(*present->second)->mode.index() != spec.mode.index()) &&
           std::ranges::count(failed.deploy.kept, spec.name) > 0;
  });
  model::StackChange change = plan_return(view, stack, target);
  // Left out, these aren't even tried again.
  std::erase_if(change.services, [&](const ServiceSpec& spec) {
    const auto present = stack.services.find(spec.name);
    return std::ranges::count(kept, spec.name) > 0 ||
           (present != stack.services.end() && spec == *view.spec_of(*present->second));
  });
  change.user = failed.user;
  change.timeout = std::max(failed.deploy.timeout, model::kDeployTimeoutDefault);
  return change;
}

void count_requests(store::Draft& draft, const std::vector<model::RequestCount>& counts,
                    model::WallTime now) {
  for (const model::RequestCount& count : counts) {
    const store::Row<model::Service> service = draft.service_by_name(count.service);
    const auto recent = service ? store::recent_revision(draft, *service, now) : nullptr;
    if (!recent) continue;
    model::StackRevision revision = *recent;
    revision.deploy.requests += count.requests;
    revision.deploy.failures += count.failures;
    draft.put(std::move(revision));
  }
}

}  // namespace skep::requests
