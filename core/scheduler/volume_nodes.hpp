// A slot's *volume node* is the node that has its local volumes, as the claims tell.
//
// The scheduler tries the volume node first. This file says where that is, how long a task waits if
// the volume node refuses it, and what the operator reads meanwhile. It writes no claims:
// core/planner/volumes/claims.cpp does. Pure; any thread.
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
  // From the service's current spec, so that a changed label ends a wait.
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

// The volume node that a slot without one takes over from `claim`, if that is a removed service's:
// this may be the same service under a new name. It may also be an unrelated service, so this
// returns nullopt if the claim's node has left, or if the task's constraints rule that node out.
std::optional<VolumeNode> inherited_volume_node(const store::View& view, const model::Task& task,
                                                const Demand& demand, model::VolumeClaim claim);

// Until when a task with the policy `move` waits for a volume node that refuses it. Zero: not at
// all.
model::WallTime end_of_wait(const VolumeNode& volume_node, const Demand& demand,
                            const model::Task& task, model::WallTime now);

// The status.error of a waiting task. `refusal` is the filters' reason, for a node that is active.
std::string wait_reason(const store::View& view, const VolumeNode& volume_node,
                        const std::string& refusal);

// A sentence that names the services whose tasks will wait while `node` is drained; empty if there
// are none. Walks the node's tasks. Works before and after the drain is committed.
std::string drain_warning(const store::View& view, const model::Node& node);

// When a task stops waiting for a node that is down. `label` is the service's own grace period,
// which holds even in a wide outage. The rules: docs/semantics.md#node-failure
model::WallTime end_of_grace(const model::NodeStatus& node, std::optional<model::Nanoseconds> label,
                             bool has_data);

}  // namespace skep::scheduler
