// Completes the spec of a service that is created or updated. If the new task template is
// equivalent to the stored template, the stored one is kept, so that no task is replaced.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/handler/service_specs.hpp"

#include <algorithm>
#include <utility>

#include "core/base/text.hpp"
#include "core/data/new_mounts.hpp"
#include "core/model/stack.hpp"
#include "core/rules/docker_paths.hpp"
#include "core/rules/features.hpp"
#include "core/rules/host_grants.hpp"
#include "core/rules/image_reference.hpp"
#include "core/rules/inheritance.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/log_drivers.hpp"
#include "core/rules/project_folders.hpp"
#include "core/rules/roles.hpp"
#include "core/rules/scopes.hpp"
#include "core/rules/service_warnings.hpp"
#include "core/scheduler/groups.hpp"
#include "core/update/match.hpp"
#include "daemon/agent/containers/log_request.hpp"
#include "daemon/agent/images/task_images.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/base/time_zones.hpp"

namespace skep::api {
namespace {

// Keeps the stored TaskTemplate if the new one is equivalent. Otherwise a client that merely writes
// a default value differently would make the service's tasks look outdated.
void keep_template(const model::TaskSpec& before, model::ServiceSpec& spec) {
  if (docker_json::first_template_difference(before, spec.task)) return;
  docker_json::reorder_mounts(spec, before.container.mounts);
  model::TaskSpec after = std::exchange(spec.task, before);
  model::TaskSpec& same = spec.task;
  std::vector<std::string> constraints;
  if (after.placement) constraints = std::move(after.placement->constraints);
  if (!constraints.empty() && !same.placement) same.placement.emplace();
  if (same.placement) same.placement->constraints = std::move(constraints);
  same.registry_auth = std::move(after.registry_auth);
}

void warn_of_anonymous_volumes(const model::ServiceSpec& before, const model::ServiceSpec& after,
                               std::vector<std::string>& warnings) {
  const bool keeps = model::may_keep_anonymous_volumes(after);
  if (keeps == model::may_keep_anonymous_volumes(before)) return;
  const std::string way_out =
      keeps ? "to keep their data, run `skep volume backup --pause OLD FILE` now, and `skep volume "
              "restore --stop --replace NEW FILE` once the next task runs (`docker inspect "
              "CONTAINER` names the volumes)"
            : "the kept volumes stay on their nodes, and `skep service update --force "
              "--label-add skep.anonymous-volumes=keep " +
                  after.name + "` mounts them again";
  warnings.push_back(
      "the label skep.anonymous-volumes changes, so the next tasks don't get the anonymous volumes "
      "of the present ones; " +
      way_out);
}

// Checks that a scheduled job's time zone exists, and sets its default restart policy. With Docker's
// default, a run that fails would be repeated for ever, and no later run would begin.
Status settle_schedule(model::ServiceSpec& spec) {
  const auto label = spec.labels.find(std::string(model::kScheduleLabel));
  if (label == spec.labels.end()) return {};
  if (label->second != model::kScheduleOff) {
    SKEP_TRY_ASSIGN(const model::Schedule schedule, model::parse_schedule(label->second));
    SKEP_TRY(base::find_time_zone(schedule.zone));
  }
  if (spec.task.restart) return {};
  spec.task.restart = model::RestartPolicy{.condition = model::RestartCondition::none};
  spec.as_given.erase("/TaskTemplate/RestartPolicy");
  return {};
}

// Refuses to give access to the node to a service that keeps an image which a lesser user has uploaded,
// perhaps under a well-known name. A user with the grant `host` has that access anyway.
Status refuse_raised_upload(const model::Cluster& cluster, const model::ServiceSpec& before,
                            const model::ServiceSpec& spec) {
  if (model::host_access(spec).empty() || !model::host_access(before).empty()) return {};
  std::set<std::string> owners;
  for (const model::StoredImage& image : cluster.images) {
    if (spec.task.container.image.ends_with("@" + image.digest)) owners.insert(image.owner);
  }
  const auto is_trusted = [&](const model::User& user) {
    return model::covers(user.scope, spec.owner) &&
           model::is_granted(user.scope, model::kHostGrant);
  };
  if (owners.empty() || owners.contains("") || std::ranges::any_of(cluster.users, is_trusted))
    return {};
  return fail(ErrorKind::conflict,
              "the service's image was uploaded without the role admin, so it can't get " +
                  std::string(model::host_access(spec)) +
                  "; deploy the stack as an administrator, with --build if it has one");
}

// A service gets the defaults that close something with the first change that affects it anyway.
void settle_defaults(model::ServiceSpec& spec, const model::ServiceSpec* before,
                     const model::Cluster& cluster, bool gets_new_tasks) {
  const auto ports = [](const model::ServiceSpec& one) {
    return one.endpoint.value_or(model::EndpointSpec()).ports;
  };
  const bool has_level = cluster.feature_level >= model::FeatureLevel::safe_defaults;
  spec.task.confined |= has_level && gets_new_tasks;
  spec.heeds_firewall = has_level && !ports(spec).empty() &&
                        (gets_new_tasks || before->heeds_firewall || ports(spec) != ports(*before));
}

}  // namespace

Status check_folder_volumes(const model::ContainerSpec& before, const model::ContainerSpec& after) {
  for (const model::Mount& old : before.mounts) {
    if (!old.volume || !old.volume->labels.contains(model::kStackFolderLabel)) continue;
    const auto next = std::ranges::find(after.mounts, old.target, &model::Mount::target);
    if (next == after.mounts.end() || next->type != model::MountType::bind) continue;
    return fail(ErrorKind::conflict, "the data of " + old.target + " is in volume " + old.source +
                                         ", not in " + next->source +
                                         ": use `skep stack deploy`, or remove that mount first");
  }
  return {};
}

Status login_is_usable(const std::string& registry_auth) {
  const auto login = docker_json::parse_registry_login(registry_auth);
  if (!login && login.error().kind == ErrorKind::unimplemented) return fail(login.error());
  return {};
}

std::string inherited_login(const model::Principal& principal, const model::TaskSpec& stored,
                            const std::string& image) {
  const auto before =
      model::parse_image_reference(stored.container.image).value_or(model::ImageReference());
  const auto after = model::parse_image_reference(image).value_or(model::ImageReference());
  // The login may be an administrator's, and good for the private images of other stacks.
  if (principal.scope && before.repository != after.repository) return "";
  // If the stored credentials say which registry they are for, keep them even if the new image is
  // from a different registry. They can't leak, because nodes send them only to the registry that
  // they name.
  const std::optional<agent::RegistryAuth> login = agent::registry_auth(stored.registry_auth);
  if (login && !login->server_address.empty()) return stored.registry_auth;
  return before.registry == after.registry ? stored.registry_auth : "";
}

Status may_change_service(const model::Principal& principal, const store::View& store,
                          const model::Service& service) {
  SKEP_TRY(model::may_change(principal, *store.spec_of(service)));
  const auto previous = store.spec({service.id, service.previous_spec_version});
  if (model::has_reached_spec(service) || !previous) return {};
  const Status may = model::may_change(principal, *previous);
  return may ? may : fail(may.error().within("until its last update has succeeded"));
}

Status may_steer_group(const model::Principal& principal, const store::View& store,
                       const model::ServiceSpec& spec, const model::ServiceSpec* before) {
  const auto wishes = [](const model::ServiceSpec& one) {
    return std::pair(model::ties_of(one),
                     one.task.placement.value_or(model::Placement()).constraints);
  };
  if (principal.role == model::Role::admin || (before && wishes(*before) == wishes(spec)))
    return {};
  const scheduler::PlacementGroup group = scheduler::group_of(store, spec);
  if (group.only_shares_volumes()) return {};  // such a group stays with its data
  for (const auto& [name, member] : group.members) {
    const Status may = model::may_change(principal, *member.spec);
    if (!may)
      return fail(
          may.error().within("this may move " + name + ", which is in the same placement group"));
  }
  return {};
}

bool needs_vetting(const model::ServiceSpec& spec) {
  return !model::feature_labels_in(spec.labels).empty();
}

Status vet_change(const store::View& before, const store::View& after,
                  const model::Principal& principal) {
  for (const model::FeatureRules* feature : model::feature_rules()) {
    if (feature->vet_change) SKEP_TRY(feature->vet_change(before, after, principal));
  }
  return {};
}

void warn_of_kept_labels(const model::ServiceSpec& previous, const model::ServiceSpec& amended,
                         std::vector<std::string>& warnings) {
  model::Labels changed;
  std::ranges::set_symmetric_difference(previous.labels, amended.labels,
                                        std::inserter(changed, changed.end()));
  std::string names;
  for (const auto& label : changed) model::append_item(names, ", ", label.first);
  if (!names.empty())
    warnings.push_back("the rollback doesn't take back what protects " + previous.name + " (" +
                       names + "); change that with a deploy or `skep service update`");
  if (amended.endpoint != previous.endpoint)
    warnings.push_back("the rollback leaves out the published ports of " + previous.name +
                       " that would lead around its site's protection");
}

void warn_of_heirs(const store::View& after, const model::ServiceSpec& removed,
                   std::vector<std::string>& warnings) {
  std::set<std::string> heirs;
  for (const model::FeatureLabel* label : model::feature_labels_in(removed.labels)) {
    for (const auto& service : after.tagged<model::Service>(store::label_tag(label->name))) {
      if (model::inherits_protection(*after.spec_of(*service), removed))
        heirs.insert(service->name);
    }
  }
  for (const std::string& heir : heirs)
    warnings.push_back(heir + " is no longer protected by the rules of " + removed.name +
                       "; give it rules of its own, or remove it too");
}

std::vector<std::string> rollback_warnings(const model::ServiceSpec& present,
                                           const model::ServiceSpec& previous) {
  std::vector<std::string> warnings;
  model::ServiceSpec amended = previous;
  model::amend_rollback({&present, 1}, {&amended, 1});
  warn_of_kept_labels(previous, amended, warnings);
  warn_of_anonymous_volumes(present, amended, warnings);
  return warnings;
}

void drop_labels_that_are_off(model::Labels& labels) {
  for (const model::FeatureLabel* label : model::feature_labels_in(labels)) {
    if (label->may_be_off && model::label_value(labels, label->name) == "off")
      labels.erase(std::string(label->name));
  }
}

Status settle_spec(model::ServiceSpec& spec, const model::ServiceSpec* before,
                   const store::View& store, std::vector<std::string>& warnings) {
  const model::ClusterSpec& cluster = store.cluster()->spec;
  SKEP_TRY(agent::check_log_patterns("TaskTemplate.LogDriver", model::log_driver_of(spec.task)));
  SKEP_TRY(settle_schedule(spec));
  drop_labels_that_are_off(spec.labels);
  SKEP_TRY(data::check_volume_options(store, before, spec));
  if (before) spec.task.guarded_volumes = before->task.guarded_volumes;
  spec.task.confined = before && before->task.confined;
  if (before) keep_template(before->task, spec);
  // Some fields of the task template grant access to the host and are derived from the service's
  // labels. Derive them again, because keep_template() may have put the old template back.
  SKEP_TRY(model::apply_host_labels(spec.labels, spec.task.container));
  spec.task.binds_host_paths = model::wants_host_paths(spec);
  spec.task.reads_api_only = model::wants_read_api(spec);
  if (before) SKEP_TRY(refuse_raised_upload(*store.cluster(), *before, spec));
  // Copy the cluster's current default log driver into the spec only if the service gets new tasks
  // anyway. Otherwise, after the default has changed, even an update that changes nothing would
  // replace the service's tasks.
  std::optional<model::LogDriver>& logs = spec.task.cluster_log_driver;
  if (before) logs = before->task.cluster_log_driver;
  const bool gets_new_tasks = !before || update::replaces_tasks(before->task, spec.task);
  settle_defaults(spec, before, *store.cluster(), gets_new_tasks);
  if (gets_new_tasks) {
    logs = model::LogDriver{cluster.default_log_driver, cluster.default_log_options};
    const bool is_nodes_own =
        (logs->name.empty() || logs->name == model::kDefaultLogDriver) && logs->options.empty();
    if (is_nodes_own || model::is_chosen(spec.task.log_driver)) logs.reset();
  }
  if (before) warn_of_anonymous_volumes(*before, spec, warnings);
  for (std::string& one : model::service_warnings(spec, data::local_in(store)))
    warnings.push_back(std::move(one));
  for (const model::FeatureRules* feature : model::feature_rules()) {
    if (feature->warn) feature->warn(before, spec, warnings);
  }
  return {};
}

}  // namespace skep::api
