// The part of TaskController that runs a *sidecar*: a task in the network namespace of another
// service's task on this node, its *owner*.
//
// A sidecar waits until the owner's process runs. It can't wait for the state RUNNING, because the
// sidecar is often the one that listens on the owner's published ports.
//
// A process can't be moved to another namespace, so a sidecar keeps one owner for life. When the
// owner exits or gets its stop signal, the sidecar is interrupted, as in a shutdown. The leader then
// replaces it without counting a failure, and the replacement joins the next owner.
//
// The rules: docs/reference/semantics.md#sidecars
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <utility>

#include "core/base/text.hpp"
#include "core/rules/networks.hpp"
#include "daemon/agent/tasks/task_controller.hpp"

namespace skep::agent {
namespace {

// Whether the sidecar depends on its owner with the condition `healthy`. The leader checks that only
// for a new version, but a restarted sidecar must not send before a VPN's tunnel is up either.
bool needs_healthy_owner(const AssignedTask& sidecar) {
  const std::string label = model::label_value(sidecar.service_labels, model::kDependsOnLabel);
  return std::ranges::count(model::split(model::lower_case(label), ','),
                            model::lower_case(sidecar.spec->network_of) + ":healthy") > 0;
}

}  // namespace

bool TaskController::is_sidecar_of(const TaskController& other) const {
  return is_sidecar() && model::lower_case(container_.config().spec.network_of) ==
                             model::lower_case(other.stored_.assigned.task.service_name);
}

bool TaskController::offers_network_to(const TaskController& sidecar) const {
  if (has_ended() || !goes_on() || !sidecar.is_sidecar_of(*this)) return false;
  const std::shared_ptr<const Container> row = node_.table.get(container_.config().id);
  if (!row || !row->has_process()) return false;
  if (!sidecar.stored_.network_of.empty()) return sidecar.stored_.network_of == row->id;
  return stored_.status.state == model::TaskState::running || !stored_.status.health_checked ||
         !needs_healthy_owner(sidecar.stored_.assigned);
}

Status TaskController::join_owner() {
  const auto rank = [this](const TaskController& other) {
    const model::Task& task = other.stored_.assigned.task;
    return std::pair(task.slot == stored_.assigned.task.slot, task.spec_version);
  };
  const TaskController* owner = nullptr;
  for (const auto& [task_id, other] : tasks_) {
    if (other->offers_network_to(*this) && (!owner || rank(*other) > rank(*owner)))
      owner = other.get();
  }
  const std::string service = container_.config().spec.network_of;
  if (!owner) {
    return fail(ErrorKind::busy,
                "waiting for a task of " + service + " on this node, to use its network");
  }
  if (owner->is_sidecar() || model::joins(owner->container_.config().spec, model::kHostNetwork)) {
    return fail(ErrorKind::invalid, service +
                                        " has no network of its own to share; give this "
                                        "service the same network setting as that one");
  }
  use_network_of(*owner);
  return {};
}

void TaskController::use_network_of(const TaskController& owner) {
  ContainerConfig config = container_.config();
  config.network_of = owner.container_.config().id;
  config.spec.container.hostname = container_hostname(owner.container_.config());
  stored_.network_of = config.network_of;  // it is saved before the container is created
  container_.reconfigure(std::move(config));
}

void TaskController::recheck_owner() {
  if (!is_sidecar() || !stored_.container.intended || has_ended()) return;
  for (const auto& [task_id, other] : tasks_) {
    if (other->container_.config().id != stored_.network_of) continue;
    if (!other->has_ended() && !other->container_.exit()) return use_network_of(*other);
  }
  interrupt();  // also if the owner is unknown, because agent.db was lost
}

void TaskController::wake_sidecars() {
  for (const auto& [task_id, other] : tasks_) {
    if (other->is_sidecar_of(*this)) other->container_.changed().notify();
  }
}

void TaskController::interrupt_sidecars() {
  for (const auto& [task_id, other] : tasks_) {
    if (other->stored_.network_of == container_.config().id && !other->has_ended())
      other->interrupt();
  }
}

}  // namespace skep::agent
