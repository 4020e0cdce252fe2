// A cause outside the service comes first, since no rollback helps a service that has nowhere to run.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/status/cures.hpp"

#include <nlohmann/json.hpp>

#include "core/rules/constraint.hpp"
#include "core/status/services.hpp"
#include "core/store/releases.hpp"
#include "core/update/match.hpp"

namespace skep::api {
namespace {

// A drained or paused node without which a task of the service can't run; else none.
model::NodeId node_to_activate(const store::View& view, const model::Service& service) {
  const store::Row<model::ServiceSpec> spec = view.spec_of(service);
  std::set<model::NodeId> idle;
  bool has_active = false;
  view.each_node([&](const store::Row<model::Node>& node) {
    if (!node->is_ready() || !model::satisfies_constraints(*node, spec->task)) return;
    if (node->spec.availability == model::NodeAvailability::active) {
      has_active = true;
    } else {
      idle.insert(node->id);
    }
  });
  if (idle.empty()) return {};
  bool waits = false, is_placed = false;
  view.each_task_of_service(service.id, [&](const store::Row<model::Task>& task) {
    if (task->wanted())
      (task->status.state <= model::TaskState::pending ? waits : is_placed) = true;
  });
  if (is_placed && !waits) return {};
  const auto data = view.first<model::Data>([&](const model::Data& one) {
    return idle.contains(one.node) && one.state == model::Data::State::live && !one.shared &&
           std::ranges::count(one.mounts, service.name, &model::ServiceMount::service) > 0;
  });
  if (data && waits) return data->node;
  return has_active ? model::NodeId() : *idle.begin();
}

// Whether the problem came with this revision, which can be taken back.
bool is_due_to(const model::StackRevision& revision, const model::ServiceSpec& spec,
               const status::Problem& problem) {
  status::Problem blamed;
  status::blame_revision(revision, blamed);
  if (!problem.command.empty()) return problem.command == blamed.command;
  const model::Watch* watch = revision.deploy.watch_of(spec.name);
  const model::ServiceSpec* deployed = revision.spec_of(spec.name);
  return revision.deploy.outcome == model::Deploy::Outcome::failed && revision.deploy.base != 0 &&
         revision.rollback_to == 0 && watch && watch->is_changed && deployed &&
         !update::replaces_tasks(deployed->task, spec.task);
}

}  // namespace

nlohmann::json cure_of(const store::View& view, const status::Problem& problem) {
  const bool is_of_update = problem.check == status::Check::updates;
  const auto id = model::ServiceId::parse(problem.subject.id);
  const store::Row<model::Service> service =
      id && problem.subject.kind == "service" ? view.service(*id) : nullptr;
  if (!service || problem.caused_by || (!is_of_update && problem.topic != status::kTasksTopic))
    return nullptr;
  if (problem.check == status::Check::services) {
    if (const model::NodeId node = node_to_activate(view, *service))
      return {{"Action", "activate"}, {"Node", node.str()}};
  }
  if (service->is_scheduled() && service->job->idle && !service->job->failure.empty())
    return {{"Action", "run"}};
  if (is_of_update && service->rollout &&
      service->rollout->phase == model::Rollout::Phase::awaits_promotion)
    return {{"Action", "promote"}};
  const store::Row<model::ServiceSpec> spec = view.spec_of(*service);
  const auto revision = store::newest_revision(view, model::stack_name(spec->labels));
  if (revision && is_due_to(*revision, *spec, problem))
    return {{"Action", "rollback"}, {"Stack", revision->stack}, {"To", revision->deploy.base}};
  if (is_of_update && model::is_paused(*service) && !model::is_rollback(*service) &&
      service->previous_spec_version != 0)
    return {{"Action", "rollback"}};
  return nullptr;
}

}  // namespace skep::api
