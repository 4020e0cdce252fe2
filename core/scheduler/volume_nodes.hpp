// Finds a slot's *volume node*, the node that has its local volumes, from the volume claims.
//
// The scheduler tries the volume node first. This file also decides how long a task waits if it
// can't run there, and which message the operator sees meanwhile. The claims are written by
// core/planner/volumes/claims.cpp. Pure; any thread.
//
// The rules: docs/semantics.md#local-volumes
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>

#include "core/rules/local_volumes.hpp"
#include "core/scheduler/filters.hpp"

namespace skep::scheduler {

struct VolumeNode {
  store::Row<model::VolumeClaim> claim;  // of the task's first volume that has one
  store::Row<model::VolumeClaim> apart;  // of a volume on another node; usually null
  store::Row<model::Node> node;          // null: it was removed
  // Both come from the service's current labels, so changing a label affects a task that waits.
  model::VolumePolicy policy = model::VolumePolicy::move;
  std::optional<model::Nanoseconds> grace_label{};

  // Whether the task can run nowhere, because no node has all its volumes.
  bool is_split() const { return apart && policy == model::VolumePolicy::pin; }
};

// The claim's node; null if it was removed. A node that has joined under the host name of a node
// that left takes its place.
store::Row<model::Node> node_of(const store::View& view, const model::VolumeClaim& claim);

// The task's volume node; nullopt if the slot has never used any of this task's local volumes.
std::optional<VolumeNode> volume_node_of(const store::View& view, const model::Task& task);

// Lets a slot without a volume node inherit the node of `claim`, if the claim's service was
// removed: it may be the same service under a new name. It may also be unrelated, so this returns
// nullopt if the claim's node has left, or if the task's constraints rule that node out.
std::optional<VolumeNode> inherited_volume_node(const store::View& view, const model::Task& task,
                                                const Demand& demand, model::VolumeClaim claim);

// When a task with the volume policy `move` gives up on a volume node that can't take it, and goes
// to another node. Zero: at once.
model::WallTime end_of_wait(const VolumeNode& volume_node, const Demand& demand,
                            const model::Task& task, model::WallTime now);

// The error message for a task that waits for its volume node. `refusal` is the scheduler filters'
// message, which is used if the node is active.
std::string wait_reason(const store::View& view, const VolumeNode& volume_node,
                        const std::string& refusal);

// A sentence that names the services whose tasks will wait while `node` is drained; empty if there
// are none. Walks the node's tasks. Works before and after the drain is committed.
std::string drain_warning(const store::View& view, const model::Node& node);

// When a task stops waiting for a node that is down. `label` is the grace period set by the
// service, which applies even if nearly all nodes are down. The rules:
// docs/semantics.md#node-failure
model::WallTime end_of_grace(const model::NodeStatus& node, std::optional<model::Nanoseconds> label,
                             bool has_data);

}  // namespace skep::scheduler
