// Rolls a service back: creates a new spec version with the old content.
// SPDX-License-Identifier: Apache-2.0
#include "core/update/rollback.hpp"

#include <algorithm>
#include <utility>

#include "core/allocator/capacity.hpp"
#include "core/allocator/networks.hpp"
#include "core/allocator/ports.hpp"
#include "core/orchestrator/modes.hpp"
#include "core/orchestrator/reconcile.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/rules/features.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/project_folders.hpp"
#include "core/store/files.hpp"
#include "core/store/tags.hpp"
#include "core/update/match.hpp"

namespace skep::update {
namespace {

// Returns `previous` as the features amend it. They also get the other services with their labels. If
// one of those would have to change too, the rollback is refused.
Result<store::Row<model::ServiceSpec>> amended(const store::View& view,
                                               const model::Service& service,
                                               const model::ServiceSpec& previous) {
  std::vector<model::ServiceSpec> present = {*view.spec_of(service)};
  std::set<model::ServiceId> seen = {service.id};
  for (const model::FeatureLabel* label : model::feature_labels_in(view.spec_of(service)->labels)) {
    for (const auto& other : view.tagged<model::Service>(store::label_tag(label->name))) {
      if (label->has_sublabels && seen.insert(other->id).second)
        present.push_back(*view.spec_of(*other));
    }
  }
  std::vector<model::ServiceSpec> restored = present;
  restored[0] = previous;
  restored[0].owner = present[0].owner;
  model::amend_rollback(present, restored);
  for (size_t i = 1; i < present.size(); ++i) {
    if (restored[i].labels != present[i].labels)
      return fail(ErrorKind::conflict, "the rollback would take away the rules that protect " +
                                           present[i].name + "; first give that service its own");
  }
  return std::make_shared<model::ServiceSpec>(std::move(restored[0]));
}

bool writes_data(const model::Task& task, const model::ServiceSpec& spec) {
  if (spec.settings.volume_policy == model::VolumePolicy::move) return false;
  const auto is_written = [&](const std::string& name) {
    return !model::is_unwritten(task.status, name);
  };
  const auto is_written_volume = [&](const model::Mount& mount) {
    return mount.is_volume() && !mount.read_only && !mount.source.empty() &&
           is_written(mount.source);
  };
  return std::ranges::any_of(spec.task.container.mounts, is_written_volume) ||
         std::ranges::any_of(task.status.anonymous_volumes, is_written) ||
         (!task.status.binds_files_only && !model::data_binds(spec.task, spec.labels).empty());
}

}  // namespace

Status roll_back(store::Draft& draft, const model::Service& service, Afterwards afterwards,
                 std::string message) {
  store::Row<model::ServiceSpec> previous =
      service.previous_spec_version == 0 ? nullptr
                                         : draft.spec({service.id, service.previous_spec_version});
  if (!previous) {
    return fail(ErrorKind::precondition,
                "service " + service.name +
                    " does not have a previous spec; change it with `skep service update`");
  }
  SKEP_TRY_ASSIGN(previous, amended(draft, service, *previous));
  for (const model::NetworkId network : model::overlays_of(previous->task)) {
    if (draft.network(network)) continue;
    return fail(ErrorKind::not_found, "network " + network.str() +
                                          " of the previous spec was removed; set the earlier "
                                          "values with `skep service update` instead");
  }
  if (const Status files = store::files_exist(draft, previous->task.container); !files) {
    return fail(files.error().within("the previous spec can't run any more"));
  }
  SKEP_TRY(allocator::check_fixed_addresses(draft, *previous));
  SKEP_TRY(allocator::check_capacity(draft, draft.spec_of(service).get(), *previous));
  SKEP_TRY(model::features_admit(draft, *previous));
  model::Service changed = service;
  SKEP_TRY_ASSIGN(changed.ports, allocator::allocate_ports(draft, service.id, *previous));
  changed.spec_version = service.spec_version + 1;
  changed.previous_spec_version =
      afterwards == Afterwards::swapped ? service.spec_version : uint64_t{0};
  changed.wait.reset();
  // `reached` marks the restored spec as known to work, so that a later rollback may return to it.
  // Don't set it when rolling back a rollback, which restores a spec that may never have run.
  changed.rollout = model::Rollout{.kind = model::Rollout::Kind::rollback,
                                   .reached = !model::is_rollback(service),
                                   .note = std::move(message)};
  draft.put_spec({service.id, changed.spec_version}, *previous);
  draft.put(std::move(changed));
  return {};
}

store::Row<model::ServiceSpec> converting_spec(const store::View& view,
                                               const model::Service& service,
                                               const model::ServiceSpec& earlier) {
  using model::TaskState;
  if (service.job) return nullptr;
  const auto rank = [](const store::Row<model::Task>& task) {
    return std::pair(!task->ended(), task->status.applied_at);
  };
  // For each image and slot, the last task that was told to start.
  std::map<std::pair<std::string, model::Slot>, store::Row<model::Task>> last;
  view.each_task_of_service(service.id, [&](const store::Row<model::Task>& task) {
    const model::TaskStatus& status = task->status;
    const store::Row<model::ServiceSpec> spec = view.spec_of(*task);
    // A node starts a task that may run before the managers hear of it.
    const bool may_have_run =
        task->ended()
            ? status.container && status.state != TaskState::rejected
            : status.state >= TaskState::starting ||
                  (status.state == TaskState::ready && task->desired == TaskState::running);
    if (!may_have_run || !writes_data(*task, *spec)) return;
    store::Row<model::Task>& known = last[{spec->task.container.image, task->slot}];
    if (!known || rank(known) <= rank(task)) known = task;
  });
  store::Row<model::Task> newest;
  for (const auto& [key, task] : last) {
    const auto& [image, slot] = key;
    const auto own = last.find({earlier.task.container.image, slot});
    const bool has_crashed =
        task->status.state == TaskState::complete ||
        (task->status.state == TaskState::failed && !task->status.is_unhealthy());
    if (image != earlier.task.container.image && !has_crashed &&
        (own == last.end() || rank(own->second) <= rank(task)) &&
        (!newest || rank(newest) <= rank(task)))
      newest = task;
  }
  return newest ? view.spec_of(*newest) : nullptr;
}

void keep_finished_slots(store::Draft& draft, const model::Service& service) {
  const std::optional<model::RestartPolicy>& restart = draft.spec_of(service)->task.restart;
  if (service.job || !restart || restart->condition == model::RestartCondition::any) return;
  Match match(draft, service);
  for (const auto& [slot, rows] : orchestrator::slots_of(draft, service, {})) {
    std::vector<store::Row<model::Task>> own = rows.tasks;
    std::erase_if(own, [&](const auto& task) { return match.outdated(*task); });
    if (own.empty() || orchestrator::newest(own).status.state != model::TaskState::complete)
      continue;
    // The finished task is then the slot's last one again.
    for (const store::Row<model::Task>& task : rows.tasks) {
      if (match.outdated(*task)) orchestrator::remove_task(draft, *task);
    }
  }
}

}  // namespace skep::update
