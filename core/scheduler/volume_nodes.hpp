// Finds a slot's *volume node*, the node that has its local volumes, from the volume claims.
//
// The scheduler tries the volume node first. This file also decides how long a task waits if it
// can't run there, and which message the operator sees meanwhile. The claims are written by
// core/planner/volumes/claims.cpp. Pure; any thread.
//
// The rules: docs/reference/semantics.md#local-volumes
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>

#include "core/data/where.hpp"
#include "core/scheduler/filters.hpp"
#include "core/store/budget.hpp"

namespace skep::scheduler {

struct VolumeNode {
  skep::data::DataRow data;      // of the task's first volume that has any
  skep::data::DataRow apart;     // of a volume on another node; usually null
  store::Row<model::Node> node;  // null: it was removed
  std::string service{};         // whose replica has the data; empty if several share it
  // `policy` and `grace_label` come from the service's current labels, not from the task's spec. So
  // changing a label also affects a task that is already waiting for the node that has its local
  // volumes.
  model::VolumePolicy policy = model::VolumePolicy::move;
  std::optional<model::Nanoseconds> grace_label{};

  // Whether the task can run nowhere, because no node has all its volumes.
  bool is_split() const { return apart && policy == model::VolumePolicy::pin; }
};

// The node that has the task's local volumes; nullopt if the task's slot has never used any of
// them.
std::optional<VolumeNode> volume_node_of(const store::View& view, const model::Task& task);

// Like volume_node_of(), but lets a renamed service find its data. A task without a node also looks for each volume
// that its slot has no claim on, except those in `ignored`: for what a former user had under that name, or what
// an administrator has filled. The two may be unrelated, so that doesn't count if its node has left the cluster or
// is ruled out by the task's constraints, nor for a slot that has run with data of its own. Before all that, a first
// replica and its service's one-off commands follow whichever of them was placed first. Adds to `reads`.
std::optional<VolumeNode> sought_node_of(const store::View& view, const model::Task& task,
                                         const std::vector<std::string>& ignored, size_t& reads);

// If the node that has a task's volumes can't run the task now, a task with the volume policy
// `move` may wait a while for that node. Returns the time at which the task stops waiting and may
// go to another node; zero if it doesn't wait.
model::WallTime end_of_wait(const VolumeNode& volume_node, const Demand& demand,
                            const model::Task& task, model::WallTime now);

// Returns the error message for a task that waits for the node that has its local volumes.
// `refusal` says why the scheduler rejected that node. If the node is active, the message gives
// `refusal` as the reason.
std::string wait_reason(const store::View& view, const VolumeNode& volume_node,
                        const std::string& refusal);

// Says why a task waits for `node`, such as "it is down". For an active node, that is `refusal`.
std::string obstacle_at(const store::Row<model::Node>& node, const std::string& refusal);

// The data of data::nearest_claim(), or null.
data::DataRow nearest_data(const store::View& view, const model::Task& task,
                           const std::string& volume, store::Budget& budget);

// Whether the task may be waiting for this local volume to appear on its node. That happens on
// the heir of the node that had it (core/data/adopt.hpp).
bool may_await_volume(const model::Task& task, const std::string& volume);

// The local volumes that the task shares with other tasks. Whether the service shares volumes at
// all is read from its current spec. The volumes are read from the task's spec, which may be older.
std::vector<std::string> volumes_shared_by(const store::View& view, const model::Task& task);

// Returns the time at which a task stops waiting for its node, which is down. `label` is the
// waiting time from the service's label, if any. It overrides the default. It also overrides
// node.away_until, the time by which the node is expected back after a clean shutdown or an outage
// of nearly all nodes. See docs/reference/semantics.md#node-failure.
model::WallTime end_of_grace(const model::NodeStatus& node, std::optional<model::Nanoseconds> label,
                             bool has_data);

}  // namespace skep::scheduler
