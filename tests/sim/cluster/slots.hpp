// Which slots a service should have, as the users and the checks count them.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>
#include <vector>

#include "core/rules/modes.hpp"
#include "core/store/view.hpp"

namespace skep::sim::cluster {

using SlotTasks = std::vector<store::Row<model::Task>>;
using Slots = std::map<model::Slot, SlotTasks>;

inline Slots slots_of(const store::View& view, model::ServiceId service) {
  Slots slots;
  view.each_task_of_service(service, [&](const auto& task) { slots[task->slot].push_back(task); });
  return slots;
}

// The only constraint that users give is "node.id==ID". The HTTPS proxy runs on the managers.
inline bool meets_constraints(const model::ServiceSpec& spec, const model::Node& node) {
  const auto& placement = spec.task.placement;
  return !placement || placement->constraints.empty() ||
         placement->constraints[0].ends_with(node.id.str()) ||
         (placement->constraints[0] == "node.role==manager" && node.manager);
}

// How many tasks of a stored spec a node may run; 0: any number. No two services share a host port.
inline uint64_t limit_per_node(const model::ServiceSpec& spec) {
  if (!spec.task.host_ports.empty()) return 1;
  return spec.task.placement ? spec.task.placement->max_replicas_per_node : 0;
}

// False for a node's slot while that node gets no new tasks of the service.
inline bool is_open(const store::View& view, const model::ServiceSpec& spec, model::Slot slot) {
  if (!slot.node) return true;
  const store::Row<model::Node> node = view.node(slot.node);
  return node && node->is_ready() && !node->is_shutting_down() &&
         node->spec.availability == model::NodeAvailability::active &&
         meets_constraints(spec, *node);
}

// How many open slots are to run or, in a job, to complete.
inline uint64_t slots_wanted(const store::View& view, const model::ServiceSpec& spec) {
  if (const auto* mode = std::get_if<model::Replicated>(&spec.mode)) return mode->replicas;
  if (const auto* job = std::get_if<model::ReplicatedJob>(&spec.mode))
    return job->total_completions;
  uint64_t nodes = 0;
  view.each_node([&](const auto& node) { nodes += is_open(view, spec, node->id); });
  return nodes;
}

// Whether a service without volumes has two tasks more on one open node than on another.
inline bool is_uneven(const store::View& view, const model::Service& service) {
  const model::ServiceSpec& spec = *view.spec_of(service);
  if (!std::holds_alternative<model::Replicated>(spec.mode) || !spec.task.container.mounts.empty())
    return false;
  if (spec.labels.contains("skep.group")) return false;
  std::map<model::NodeId, uint64_t> tasks;
  view.each_task_of_service(service.id,
                            [&](const auto& task) { tasks[task->node] += task->wanted(); });
  std::set<uint64_t> counts;
  view.each_node([&](const auto& node) {
    if (is_open(view, spec, node->id)) counts.insert(tasks[node->id]);
  });
  return !counts.empty() && *counts.rbegin() > *counts.begin() + 1;
}

}  // namespace skep::sim::cluster
