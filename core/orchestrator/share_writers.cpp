// The mounts are the task's own. The labels and the number of replicas are the service's present ones, so that a change
// ends a wait. But a silent node's fence stays until its witnesses have spoken, however the service is scaled.
// SPDX-License-Identifier: Apache-2.0
#include "core/orchestrator/share_writers.hpp"

#include <algorithm>

#include "core/data/fences.hpp"
#include "core/data/where.hpp"
#include "core/rules/lone_writers.hpp"
#include "core/store/volumes.hpp"

namespace skep::orchestrator {
namespace {

// By the claims that keep its successor on that node (scheduler::volume_node_of). That has the service's present mounts.
bool has_data_there(const store::View& view, model::Task task) {
  task.spec_version = view.service(task.service)->spec_version;
  return std::ranges::any_of(data::slot_volumes(view, task), [&](const std::string& volume) {
    const data::ClaimRow claim =
        store::volume_named(view, volume) ? nullptr : view.get(model::claim_id(task, volume));
    return claim && data::of(view, *claim) &&
           std::ranges::count(task.status.nonlocal_volumes, volume) == 0;
  });
}

}  // namespace

std::string share_written_alone(const store::View& view, const model::Task& task) {
  const store::Row<model::ServiceSpec> own = view.spec_of(task);
  if (!own || own->task.container.mounts.empty() || !task.node) return "";
  const store::Row<model::Service> service = view.service(task.service);
  const store::Row<model::ServiceSpec> spec = service ? view.spec_of(*service) : nullptr;
  if (!spec || model::allows_overlap(*spec)) return "";
  const bool is_being_fenced = store::is_silent(view, task.node) &&
                               data::is_armed(data::fence_on(view, task.node, task.id.str()));
  for (const model::Mount& mount : own->task.container.mounts) {
    const std::string name = model::mount_text(mount.source, task, *own, nullptr);
    if ((model::has_place_alone(*spec, mount) || is_being_fenced) && !name.empty() &&
        data::writes_to_share(view, task, mount, name))
      return model::volume_policy(*spec) == model::VolumePolicy::pin && has_data_there(view, task)
                 ? ""
                 : name;
  }
  return "";
}

bool may_still_write(const store::View& view, const model::Task& task) {
  const store::Row<model::Node> node = view.node(task.node);
  return node && !node->has_left() && !task.ended() && !task.is_fenced &&
         (task.desired != model::TaskState::ready ||
          task.status.state >= model::TaskState::starting) &&
         !share_written_alone(view, task).empty() &&
         view.cluster()->feature_level >= model::FeatureLevel::failover;
}

store::Row<model::Task> writer_before(const store::View& view, const model::Task& next) {
  const store::Row<model::ServiceSpec> spec = view.spec_of(next);
  if (!spec || spec->task.container.mounts.empty()) return nullptr;
  store::Row<model::Task> found;
  const auto visit = [&](const store::Row<model::Task>& other) {
    if (!other->wanted() && may_still_write(view, *other)) found = other;
  };
  // A service's only replica has the same place in whichever slot it runs.
  const auto* mode = std::get_if<model::Replicated>(&spec->mode);
  mode && mode->replicas <= 1 ? view.each_task_of_service(next.service, visit)
                              : view.each_task_of_slot(next.service, next.slot, visit);
  return found;
}

}  // namespace skep::orchestrator
