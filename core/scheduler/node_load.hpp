// Tracks each node's load incrementally.
//
// The scheduler needs task counts and reservations for thousands of nodes. Recounting for each
// decision would cost O(all tasks), so the planner feeds every row change in here. The table is
// derived state: rebuild() from a View gives the same result, which is how it recovers from a
// dropped draft.
//
// A task counts as active while it is wanted and no rolling update is about to stop it.
// It holds its reservation and its host-mode ports until it has ended, wanted or not.
//
// The rules: docs/semantics.md#placement
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <vector>

#include "core/model/generic_resources.hpp"
#include "core/store/changes.hpp"
#include "core/store/view.hpp"

namespace skep::scheduler {

// Failures of one service's tasks on a node, newest last; used to prefer other nodes.
inline constexpr size_t kFailuresThatCount = 5;
inline constexpr model::Nanoseconds kFailureWindow = std::chrono::minutes(5);

struct NodeLoad {
  store::Row<model::Node> node;
  size_t active_tasks = 0;
  int64_t reserved_nano_cpus = 0;
  int64_t reserved_memory_bytes = 0;
  model::GenericClaims reserved_generic;
  std::map<model::ServiceId, size_t> active_of_service;
  std::map<model::Port, int64_t> host_ports;  // those that are taken, with a count above 0
  std::map<model::SpecKey, std::vector<model::WallTime>> failures;

  // Adds a task to this node's counts, or removes it. Its spec is read from `view`.
  void add(const store::View& view, const model::Task& task) { count(view, task, 1); }
  void remove(const store::View& view, const model::Task& task) { count(view, task, -1); }

  // The generic resources that a task would get here; nullopt if too few are free.
  std::optional<model::GenericResources> generic_share(const model::Resources& reserved) const {
    return reserved_generic.choose(node->description.resources.generic, reserved.generic);
  }
  size_t active(model::ServiceId service) const;
  // Failures of this spec within the window before `now`.
  size_t recent_failures(const model::SpecKey& spec, model::WallTime now) const;

 private:
  void count(const store::View& view, const model::Task& task, int64_t by);
};

class NodeLoads {
 public:
  void rebuild(const store::View& view);
  // Task specs are read from `view`.
  void follow(const store::View& view, const store::RowChange& change);

  const std::map<model::NodeId, NodeLoad>& all() const { return loads_; }

 private:
  // Null if the task is unplaced or its node was removed.
  NodeLoad* load_of(const model::Task& task);
  void note_failure(const model::Task& before, const model::Task& after);

  std::map<model::NodeId, NodeLoad> loads_;
};

}  // namespace skep::scheduler
