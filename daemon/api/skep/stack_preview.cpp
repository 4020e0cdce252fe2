// Completes each spec as an update of a single service would, and describes the outcome.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/skep/stack_preview.hpp"

#include <nlohmann/json.hpp>

#include "core/model/files.hpp"
#include "core/model/import_label.hpp"
#include "core/model/local_volumes.hpp"
#include "core/model/roles.hpp"
#include "core/model/shared_volumes.hpp"
#include "core/planner/stack_requests.hpp"
#include "core/update/match.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/json_text.hpp"
#include "daemon/api/service_specs.hpp"
#include "daemon/base/random_ids.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {
namespace {

nlohmann::json change_json(const char* kind, const std::string& name, const char* action) {
  return {{"Kind", kind}, {"Name", name}, {"Action", action}};
}

// For people: the ids of new objects are a draft's, and never come to exist.
model::ServiceSpec without_ids(const store::View& view, model::ServiceSpec spec) {
  for (model::NetworkAttachment& attachment : spec.task.networks) {
    const auto id = model::NetworkId::parse(attachment.target);
    if (const auto network = id ? view.network(*id) : nullptr)
      attachment.target = network->spec.name;
  }
  for (const model::FileKind* kind : model::kFileKinds) {
    for (model::FileReference& reference : spec.task.container.*kind->references)
      reference.id.clear();
  }
  return spec;
}

// An earlier update may be unfinished although it has replaced all tasks.
bool has_outdated_tasks(const store::View& view, const model::Service& service) {
  update::Match match(view, service);
  bool found = false;
  view.each_task_of_service(service.id, [&](const store::Row<model::Task>& task) {
    found = found || (task->wanted() && match.outdated(*task));
  });
  return found;
}

// `before` is null for a new service.
nlohmann::json service_change(const store::View& draft, const model::Service* before,
                              const model::Service& after) {
  if (!before) return change_json("service", after.name, "create");
  const bool replaced = before->id != after.id;
  if (!replaced && before->spec_version == after.spec_version)
    return change_json("service", after.name, "keep");
  const store::Row<model::ServiceSpec> old = draft.spec_of(*before), next = draft.spec_of(after);
  nlohmann::json json = change_json("service", after.name,
                                    replaced        ? "replace"
                                    : *old == *next ? "retry"
                                                    : "update");
  if (after.job ? after.job->iteration == after.spec_version && !after.job->skipped
                : replaced || update::replaces_tasks(old->task, next->task) ||
                      (after.rollout && has_outdated_tasks(draft, after)))
    json["Restarts"] = true;
  for (const docker_json::Difference& one :
       docker_json::spec_differences(without_ids(draft, *old), without_ids(draft, *next))) {
    nlohmann::json& field = json["Fields"].emplace_back();
    field["Path"] = one.path;
    if (!one.before.empty()) field["Before"] = parse_json(one.before);
    if (!one.after.empty()) field["After"] = parse_json(one.after);
  }
  return json;
}

// A service must not start without its data by surprise. Docker's client turns ./data into a bind of the
// nodes' folder. Ours makes a volume of it if the client has no files there.
Status check_left_data(const model::ContainerSpec& before, const model::ContainerSpec& after,
                       std::vector<std::string>& warnings) {
  for (const model::Mount& old : before.mounts) {
    if (old.read_only || old.source.empty() ||
        std::ranges::count(after.mounts, old.source, &model::Mount::source) > 0)
      continue;
    const auto next = std::ranges::find(after.mounts, old.target, &model::Mount::target);
    if (old.type == model::MountType::bind && next != after.mounts.end() && next->volume &&
        next->volume->labels.contains(model::kStackFolderLabel)) {
      return fail(
          ErrorKind::conflict,
          "its data is in " + old.source +
              " on its node, and it would get an empty volume; write that path into the file");
    }
    warnings.push_back(old.source + " is no longer mounted; its data stays where it is");
  }
  return {};
}

// Whether both write to one volume at the same path, as a service does before and after it is renamed.
bool has_same_data(const model::ServiceSpec& one, const model::ServiceSpec& other) {
  for (const model::Mount& a : one.task.container.mounts) {
    for (const model::Mount& b : other.task.container.mounts) {
      if (model::may_be_local(a) && !a.read_only && !b.read_only && a.source == b.source &&
          a.target == b.target)
        return true;
    }
  }
  return false;
}

// Keeps what a file can't know of a running service, and the whole spec if it means the same.
Status settle_in_stack(const store::View& store, const docker_json::StackDeploy& deploy,
                       const model::ServiceSpec* before, model::ServiceSpec& spec,
                       std::vector<std::string>& warnings) {
  if (before && before->labels.contains(model::kImportName))
    return fail(ErrorKind::conflict,
                "it is being imported, and might start without its data; take over the swarm's "
                "machines first, or remove it");
  std::vector<std::string> own;
  if (before) SKEP_TRY(check_left_data(before->task.container, spec.task.container, own));
  if (before && before->mode.index() != spec.mode.index()) before = nullptr;
  if (before) spec.task.force_update = before->task.force_update;
  if (before && deploy.keeps_replicas.contains(spec.name)) spec.mode = before->mode;
  SKEP_TRY(settle_spec(spec, before, store.cluster()->spec, own));
  if (before && before->task == spec.task && docker_json::spec_differences(*before, spec).empty()) {
    spec = *before;
    return {};
  }
  for (const std::string& warning : own) warnings.push_back(spec.name + ": " + warning);
  return {};
}

}  // namespace

Result<StackPreview> preview_deploy(const store::View& store, const model::Principal& principal,
                                    docker_json::StackDeploy deploy,
                                    std::vector<std::string> warnings) {
  model::StackChange& change = deploy.change;
  SKEP_TRY_ASSIGN(const std::vector<std::string> more, planner::plan_deploy(store, change));
  warnings.insert(warnings.end(), more.begin(), more.end());
  auto others = planner::read_stack(store, change.stack).services;
  for (model::ServiceSpec& spec : change.services) {
    const auto present = others.extract(spec.name);
    const auto before = present ? store.spec_of(*present.mapped()) : nullptr;
    const Status settled = settle_in_stack(store, deploy, before.get(), spec, warnings);
    if (!settled) return fail(settled.error().within("service " + spec.name));
  }
  for (const std::string& name : deploy.keep) others.erase(name);
  for (const auto& [name, service] : others) {
    if (deploy.prune) {
      change.removed.push_back(name);
      continue;
    }
    for (const model::ServiceSpec& spec : change.services) {
      if (store.service_by_name(spec.name) || !has_same_data(spec, *store.spec_of(*service)))
        continue;
      return fail(ErrorKind::conflict,
                  spec.name + " would write to the volume of " + name +
                      ", which isn't in the file; add --prune if it was renamed");
    }
    warnings.push_back(name + " isn't in the file, and stays; --prune removes it");
  }
  return preview_change(store, principal, std::move(change), std::move(warnings));
}

Result<StackPreview> preview_change(const store::View& store, const model::Principal& principal,
                                    model::StackChange change, std::vector<std::string> warnings) {
  change.user = principal.name;
  store::Draft draft(store);
  base::RandomIds ids;
  SKEP_TRY(planner::change_stack(draft, change, ids));
  planner::Stack before = planner::read_stack(store, change.stack);
  const planner::Stack after = planner::read_stack(draft, change.stack);

  nlohmann::json json;
  nlohmann::json& changes = json["Changes"];
  for (const auto& one : change.networks) changes += change_json("network", one.name, "create");
  for (const auto& one : change.configs) changes += change_json("config", one.name, "create");
  for (const auto& one : change.secrets) changes += change_json("secret", one.name, "create");
  for (const std::string& name : change.removed) changes += change_json("service", name, "remove");
  bool switches = !change.removed.empty();
  for (const model::ServiceSpec& spec : change.services) {
    const model::Service& service = *after.services.at(spec.name);
    changes += service_change(draft, before.services[spec.name].get(), service);
    const std::string action = changes.back()["Action"];
    if (action == "keep") continue;
    switches = switches || action != "retry";
    Status may = model::admin_only(principal, model::host_access(spec));
    if (const auto& present = before.services[spec.name]; may && present)
      may = may_change_service(principal, store, *present);
    if (!may) return fail(may.error().within("service " + spec.name));
    if (change.rollback_to != 0 && service.job)
      warnings.push_back("the job " + spec.name + " isn't run again, and what it did isn't undone");
  }
  json["Revision"] = after.newest();
  json["Before"] = after.newest() - (switches ? 1 : 0);
  json["Base"] = std::to_string(change.base);
  json["Warnings"] = warnings;
  return StackPreview{std::move(change), json_text(json), !draft.empty()};
}

}  // namespace skep::api
