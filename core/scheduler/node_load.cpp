// Counts the tasks, reservations and recent failures of each node.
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
  count_ports(task.status.host_ports);  // includes the ports that the node chose
  if (!is_active(task)) return;
  active_tasks += static_cast<size_t>(by);
  extra_weight += static_cast<size_t>(by) * (view.weight_of(task) - 1);
}

size_t NodeLoad::recent_failures(const model::SpecKey& spec, model::WallTime now) const {
  const auto it = failures.find(spec);
  if (it == failures.end()) return 0;
  return static_cast<size_t>(
      std::ranges::count_if(it->second, [&](auto when) { return now - when < kFailureWindow; }));
}

const Footprint& NodeLoads::footprint(model::ServiceId service) const {
  static const Footprint none;
  const auto found = footprints_.find(service);
  return found == footprints_.end() ? none : found->second;
}

Presence NodeLoads::presence(model::ServiceId service, model::NodeId node) const {
  const auto& nodes = footprint(service).nodes;
  const auto found = nodes.find(node);
  return found == nodes.end() ? Presence() : found->second;
}

void NodeLoads::on_node(const store::Replaced<model::Node>& change) {
  if (change.after) {
    loads_[change.after->id].node = change.after;
  } else {
    loads_.erase(change.before->id);
  }
  note_change(change.row().id);
}

void NodeLoads::on_task(const store::View& view, const store::Replaced<Task>& change) {
  const auto& [before, after] = change;
  const auto counted = [](const Task& one) {
    return std::tuple(one.node, one.spec_version, one.ended(), is_active(one),
                      one.stops_for.successor, one.wanted(), one.resumes_on);
  };
  if (before && after && counted(*before) == counted(*after) &&
      before->status.host_ports == after->status.host_ports)
    return;
  if (before) count(view, *before, -1);
  if (after) count(view, *after, 1);
  if (before && after) note_failure(*before, *after);
}

void NodeLoads::count(const store::View& view, const Task& task, int32_t by) {
  const model::NodeId node = task.node || !task.wanted() ? task.node : task.resumes_on;
  if (!node || task.ended()) return;
  if (const auto load = loads_.find(node); load != loads_.end())
    by > 0 ? load->second.add(view, task) : load->second.remove(view, task);
  if (!task.node) return note_change(node);
  auto& [nodes, by_active] = footprints_[task.service];
  Presence& presence = nodes[task.node];
  if (is_active(task)) {
    note_change(task.node);
    if (presence.active > 0 && --by_active[presence.active] == 0) by_active.erase(presence.active);
    if ((presence.active += by) > 0) ++by_active[presence.active];
  }
  presence.outgoing += task.stops_for.successor ? by : 0;
  if ((presence.tasks += by) == 0) nodes.erase(task.node);
  if (nodes.empty()) footprints_.erase(task.service);
}

void NodeLoads::note_change(model::NodeId node) {
  if (changes_.size() < kChangesMax && (changes_.empty() || changes_.back() != node))
    changes_.push_back(node);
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
  // A node that is full would refuse the next tasks too, so one refusal is enough.
  const model::TaskCondition* failure = after.status.conditions.find(model::ConditionKind::failed);
  times.insert(times.end(), failure && failure->causes.exhausted ? kFailuresThatCount : 1, now);
  while (times.size() > kFailuresThatCount) times.erase(times.begin());
}

}  // namespace skep::scheduler
