// Simulates a node's containers. Each container has at most one planned step, which is planned anew
// when its assignment changes.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/cluster/tasks.hpp"

#include <algorithm>

#include "daemon/base/clock.hpp"
#include "tests/sim/cluster/names.hpp"

namespace skep::sim::cluster {

using model::TaskState;
using namespace std::chrono_literals;

std::string short_name(const model::Task& task) {
  const std::string slot = task.slot.node ? host_name(host_of(task.slot.node)) : task.slot.str();
  return task.service_name + "." + slot + "." + task.id.str().substr(model::kIdLength - 4);
}

void Tasks::assign(const agent::AssignmentSet& set) {
  for (auto& [id, container] : containers_) {
    const bool listed = std::ranges::any_of(
        set.tasks, [wanted = id](const agent::AssignedTask& one) { return one.task.id == wanted; });
    if (std::exchange(container.listed, listed) != listed) plan(container);
  }
  for (const agent::AssignedTask& assigned : set.tasks) {
    const auto [known, is_new] =
        containers_.try_emplace(assigned.task.id, Container{assigned, assigned.task.status});
    const agent::AssignedTask before = std::exchange(known->second.assigned, assigned);
    if (std::exchange(known->second.awaits_volumes, false) || is_new ||
        before.task.desired != assigned.task.desired)
      plan(known->second);
  }
}

void Tasks::resume(agent::VolumeQueues& volumes) {
  volumes_ = &volumes;
  for (auto& [id, container] : containers_) plan(container);
}

std::vector<agent::TaskReport> Tasks::reports() const {
  std::vector<agent::TaskReport> reports;
  for (const auto& [id, container] : containers_) reports.push_back({id, container.status});
  return reports;
}

void Tasks::kill(uint64_t per_mille) {
  for (auto& [id, container] : containers_) {
    const TaskState state = container.status.state;
    if (state != TaskState::starting && state != TaskState::running) continue;
    if (!machines_.random().per_mille(per_mille)) continue;
    container.dead = true;
    plan(container);
  }
}

void Tasks::interrupt() {
  for (auto& [id, container] : containers_) {
    container.status.interrupted |= container.assigned.task.wanted() && !container.dead &&
                                    container.status.state <= TaskState::running;
  }
}

void Tasks::lose_database() {
  for (auto& [id, container] : containers_) {
    if (container.status.state < TaskState::starting) container.status.state = TaskState::assigned;
  }
}

std::optional<Tasks::Step> Tasks::next_step(const Container& container) {
  const TaskState state = container.status.state;
  const model::Task& task = container.assigned.task;
  const std::string& image = container.assigned.spec->container.image;
  const Time work = machines_.random().per_mille(50) ? 8s : 1s;
  if (state > TaskState::running) {
    if (container.listed && !container.status.reserves_addresses && !container.must_unmount)
      return std::nullopt;
    return Step{state, work};
  }
  if (container.status.interrupted) return Step{TaskState::shutdown, 50ms};
  if (container.dead) return Step{TaskState::failed, 50ms};
  if (!container.listed || !task.wanted()) {
    return Step{TaskState::shutdown, state < TaskState::starting ? 50ms : work};
  }
  if (state < TaskState::preparing) return Step{TaskState::preparing, 10ms};
  if (state == TaskState::preparing) {
    if (image.starts_with(kHangingImage)) return std::nullopt;
    const bool no_registry = machines_.now() < registry_back_ && !task.made_for.restart;
    const bool no_image = no_registry || image.starts_with(kMissingImage);
    return Step{no_image ? TaskState::rejected : TaskState::ready, work};
  }
  if (task.desired == TaskState::ready) return std::nullopt;
  if (state == TaskState::ready) return Step{TaskState::starting, 10ms};
  const bool crashes = image.starts_with(kCrashingImage);
  if (state == TaskState::starting) {
    const bool at_once = crashes && machines_.random().per_mille(300);
    return Step{at_once ? TaskState::failed : TaskState::running, work};
  }
  if (crashes) return Step{TaskState::failed, 8s};
  if (std::ranges::count(container.assigned.spec->container.command, "work") > 0)
    return Step{TaskState::complete, 8s};
  return std::nullopt;
}

void Tasks::plan(Container& container) {
  container.plan = ++last_plan_;
  const std::optional<Step> step = next_step(container);
  if (!step) return;
  const auto due = [this, id = container.assigned.task.id, plan = last_plan_, to = step->state] {
    const auto found = containers_.find(id);
    if (found != containers_.end() && found->second.plan == plan) take(found->second, to);
  };
  machines_.deliver(machines_.host(host_).process,
                    machines_.now() + machines_.draw(1ms, step->longest), due);
}

void Tasks::take(Container& container, TaskState state) {
  const model::Task& task = container.assigned.task;
  model::TaskStatus& status = container.status;
  for (const model::TaskVolume& volume : task.volumes) {
    if (state != TaskState::starting) break;
    container.awaits_volumes = !volumes_->check_grant(volume.name, task.id);
    if (container.awaits_volumes) return;
    if (storage_.mount(host_, *volumes_->find(volume.name), task.id)) continue;
    volumes_->report_refusal(*volumes_->find(volume.name));
    state = TaskState::rejected;
  }
  // The unmount may come after the report of the end.
  if (status.state > TaskState::running && !task.volumes.empty()) {
    storage_.unmount(task.id);
    volumes_->wake();
  }
  container.must_unmount = status.state <= TaskState::running && !task.volumes.empty();
  if (status.state > TaskState::running) {
    if (!container.listed) return void(containers_.erase(model::TaskId(task.id)));
    status.reserves_addresses = false;
  } else {
    machines_.note(What::container, host_,
                   short_name(task) + " " + std::string(model::task_state_name(state)));
  }
  if (state == TaskState::preparing) status.reserves_addresses = !task.addresses.empty();
  if (state == TaskState::ready) status.container.emplace();
  container.dead = container.dead && state <= TaskState::running;
  status.state = state;
  status.timestamp = base::wall_now();
  report_({task.id, status});
  plan(container);
}

}  // namespace skep::sim::cluster
