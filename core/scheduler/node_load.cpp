// Adding and removing a task share one counting rule.
// SPDX-License-Identifier: Apache-2.0
#include "core/scheduler/node_load.hpp"

#include <algorithm>

namespace skep::scheduler {

using model::Task;
using model::TaskState;

void NodeLoad::count(const store::View& view, const Task& task, int64_t by) {
  if (task.ended()) return;
  reserved_generic.count(task.generic_resources, by);
  const store::Row<model::ServiceSpec> spec = view.spec_of(task);
  if (spec && spec->task.reservations) {
    reserved_nano_cpus += by * spec->task.reservations->nano_cpus;
    reserved_memory_bytes += by * spec->task.reservations->memory_bytes;
  }
  const auto count_ports = [&](const std::vector<model::PortConfig>& ports) {
    for (const model::PortConfig& port : ports) {
      if (port.published != 0 && (host_ports[port.on_node()] += by) == 0)
        host_ports.erase(port.on_node());
    }
  };
  if (spec) count_ports(spec->task.host_ports);
  count_ports(task.status.host_ports);  // for the numbers that the node chose
  if (!task.wanted() || task.outgoing || task.must_move) return;
  active_tasks += static_cast<size_t>(by);
  size_t& of_service = active_of_service[task.service];
  of_service += static_cast<size_t>(by);
  if (of_service == 0) active_of_service.erase(task.service);
}

size_t NodeLoad::active(model::ServiceId service) const {
  const auto it = active_of_service.find(service);
  return it == active_of_service.end() ? 0 : it->second;
}

size_t NodeLoad::recent_failures(const model::SpecKey& spec, model::WallTime now) const {
  const auto it = failures.find(spec);
  if (it == failures.end()) return 0;
  return static_cast<size_t>(std::count_if(it->second.begin(), it->second.end(),
                                           [&](auto when) { return now - when < kFailureWindow; }));
}

void NodeLoads::rebuild(const store::View& view) {
  loads_.clear();
  view.each_node([&](const store::Row<model::Node>& node) { loads_[node->id].node = node; });
  view.each_task([&](const store::Row<Task>& task) {
    if (NodeLoad* load = load_of(*task)) load->add(view, *task);
  });
}

void NodeLoads::follow(const store::View& view, const store::RowChange& change) {
  if (const auto* node = std::get_if<store::Replaced<model::Node>>(&change)) {
    if (node->after) {
      loads_[node->after->id].node = node->after;
    } else if (node->before) {
      loads_.erase(node->before->id);
    }
    return;
  }
  const auto* task = std::get_if<store::Replaced<Task>>(&change);
  if (!task) return;
  NodeLoad* const load_before = task->before ? load_of(*task->before) : nullptr;
  NodeLoad* const load_after = task->after ? load_of(*task->after) : nullptr;
  if (load_before) load_before->remove(view, *task->before);
  if (load_after) load_after->add(view, *task->after);
  if (task->before && task->after) note_failure(*task->before, *task->after);
}

NodeLoad* NodeLoads::load_of(const Task& task) {
  const auto it = loads_.find(task.node);
  return it == loads_.end() ? nullptr : &it->second;
}

void NodeLoads::note_failure(const Task& before, const Task& after) {
  const TaskState state = after.status.state;
  if (before.ended() || (state != TaskState::failed && state != TaskState::rejected)) return;
  const auto it = loads_.find(after.node);
  if (it == loads_.end()) return;
  // Drop expired failures, or every spec that ever failed here would be kept.
  const model::WallTime now = after.status.applied_at;
  std::erase_if(it->second.failures,
                [&](const auto& entry) { return now - entry.second.back() >= kFailureWindow; });
  std::vector<model::WallTime>& times = it->second.failures[{after.service, after.spec_version}];
  times.push_back(now);
  if (times.size() > kFailuresThatCount) times.erase(times.begin());
}

}  // namespace skep::scheduler
