// Tracks each node's load incrementally.
//
// The scheduler needs task counts and reservations for thousands of nodes. Recounting for each
// decision would cost O(all tasks), so the planner feeds every row change in here. The loads are
// derived state: after a draft is discarded, they are rebuilt by feeding in all rows.
//
// A task counts as *active* while it is meant to run and no rolling update is about to stop it. It
// holds its reservation and its host-mode ports until it has ended, even after being told to stop. One
// that an operation keeps waiting counts on the node where it will resume.
//
// The rules: docs/reference/semantics.md#placement
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <unordered_map>
#include <vector>

#include "core/rules/generic_resources.hpp"
#include "core/store/view.hpp"

namespace skep::scheduler {

// If a spec's tasks have failed this many times on a node within kFailureWindow, the scheduler
// prefers other nodes for that spec.
inline constexpr size_t kFailuresThatCount = 5;
inline constexpr model::Nanoseconds kFailureWindow = std::chrono::minutes(5);

struct NodeLoad {
  store::Row<model::Node> node;
  size_t active_tasks = 0;
  size_t extra_weight = 0;  // of the active tasks, beyond 1 each
  int64_t reserved_nano_cpus = 0;
  int64_t reserved_memory_bytes = 0;
  model::GenericClaims reserved_generic;
  std::map<model::Port, int64_t> host_ports;  // the ports that are taken, with a count above 0
  std::map<model::SpecKey, std::vector<model::WallTime>> failures;

  // Adds a task to this node's counts, or removes it. Its spec is read from `view`.
  void add(const store::View& view, const model::Task& task) { count(view, task, 1); }
  void remove(const store::View& view, const model::Task& task) { count(view, task, -1); }

  // The generic resources that a task would get here; nullopt if too few are free.
  std::optional<model::GenericResources> generic_share(const model::Resources& reserved) const {
    return reserved_generic.choose(node->description.resources.generic, reserved.generic);
  }
  // How many tasks of `spec` failed on this node within kFailureWindow before `now`.
  size_t recent_failures(const model::SpecKey& spec, model::WallTime now) const;

 private:
  void count(const store::View& view, const model::Task& task, int64_t by);
};

// Whether the task counts towards its node's load.
inline bool is_active(const model::Task& task) {
  return !task.ended() && task.wanted() && !task.stops_for.successor && !task.stops_for.rebalance;
}

// Counts one service's tasks on one node, leaving out those that have ended.
struct Presence {
  int32_t tasks = 0;
  int32_t active = 0;
  int32_t outgoing = 0;
};

// Where one service's tasks are.
struct Footprint {
  std::unordered_map<model::NodeId, Presence> nodes;
  // A histogram: maps N > 0 to the number of nodes that have N active tasks of the service.
  std::map<int32_t, size_t> nodes_by_active;
};

// The loads of all nodes. Scheduling must never depend on the iteration order of the hash maps.
class NodeLoads {
 public:
  // These update the loads after a task or node was added, changed or removed in the store. Specs
  // are read from `view`. A node must be added before its tasks.
  void on_task(const store::View& view, const store::Replaced<model::Task>& change);
  void on_node(const store::Replaced<model::Node>& change);

  const std::unordered_map<model::NodeId, NodeLoad>& all() const { return loads_; }
  // The nodes that have tasks of the service. Valid until the next on_task() or on_node().
  const Footprint& footprint(model::ServiceId service) const;
  Presence presence(model::ServiceId service, model::NodeId node) const;

  // changes() lists the nodes whose stored Node object or number of active tasks has changed since
  // forget_changes(), oldest change first. The list stops growing at kChangesMax entries.
  static constexpr size_t kChangesMax = 1 << 17;
  const std::vector<model::NodeId>& changes() const { return changes_; }
  void forget_changes() { changes_.clear(); }

 private:
  void count(const store::View& view, const model::Task& task, int32_t by);
  void note_change(model::NodeId node);
  void note_failure(const model::Task& before, const model::Task& after);

  std::unordered_map<model::NodeId, NodeLoad> loads_;
  std::unordered_map<model::ServiceId, Footprint> footprints_;
  std::vector<model::NodeId> changes_;
};

}  // namespace skep::scheduler
