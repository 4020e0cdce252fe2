// The mounts are the task's own. The labels and the number of replicas are the service's present ones, so that a change
// ends a wait.
// SPDX-License-Identifier: Apache-2.0
#include "core/orchestrator/share_writers.hpp"

#include <algorithm>

#include "core/data/where.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/store/volumes.hpp"

namespace skep::orchestrator {
namespace {

// By the claims that keep its successor on that node (scheduler::volume_node_of).
bool has_data_there(const store::View& view, const model::Task& task) {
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
  const auto* mode = spec ? std::get_if<model::Replicated>(&spec->mode) : nullptr;
  if (!mode || model::allows_overlap(*spec)) return "";
  for (const model::Mount& mount : own->task.container.mounts) {
    const std::string name = model::mount_text(mount.source, task, *own, nullptr);
    model::Task other = task;
    ++other.slot.number;
    const bool is_alone =
        mode->replicas <= 1 || name != model::mount_text(mount.source, other, *own, nullptr);
    if (is_alone && !name.empty() && data::writes_to_share(view, task, mount, name))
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

}  // namespace skep::orchestrator
