// Keeps the first node that returns from an outage from getting the tasks of all others.
//
// Tasks never move back by themselves, so that node would stay overloaded. But waiting for all
// nodes would keep the service down. So the nodes that are back take their share at once, and the
// other replicas wait a little for their own nodes. With six replicas on three nodes, the first
// node back runs two.
//
// An ordinary node failure must still be healed at once, so a task waits only if there is a sign
// that all nodes of its service were away. Nothing is stored: a
// new leader finds the tasks pending, and starts their wait again. It learns of recent boots from the nodes' boot ids.
//
// The rules: docs/reference/semantics.md#after-an-outage
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/scheduler/candidates.hpp"

namespace skep::scheduler {

// How long tasks wait for the missing nodes after another node has returned. Machines that get
// their power back together take different times to boot.
inline constexpr model::Nanoseconds kReturnGrace = std::chrono::minutes(2);

// Tracks which nodes have recently returned, that is, have booted or are no longer down.
class Returns {
 public:
  // Notes a change of a node's row. A null pointer means that the row didn't or doesn't exist.
  void on_node(const model::Node* before, const model::Node* after);
  // Dates the returns that were noted since the last call. Call it before each round of placements.
  void advance(const store::View& view, model::WallTime now);
  // The time at which tasks stop waiting for missing nodes. Each node can put it off only once, so
  // a node that keeps returning can't make them wait forever.
  model::WallTime wait_end() const { return wait_end_; }

 private:
  friend class OutageShare;

  std::map<model::NodeId, bool> undated_;  // the value says whether the node was marked as down
  std::set<model::NodeId> nodes_;          // those that have returned since the wait began
  model::WallTime last_;                   // the last return, or else this leader's start
  model::WallTime outage_end_;  // a node that is marked as down after this has failed separately
  model::WallTime wait_end_;
};

// Decides which pending tasks of one spec wait for missing nodes, in one round of placements.
class OutageShare {
 public:
  // `tasks` are the tasks that the round is about to place. Reads all nodes, and charges `budget`
  // for that, only if one of the tasks may have to wait.
  OutageShare(const store::View& view, const Returns& returns, const NodeLoads& loads,
              const Demand& demand, const std::vector<store::Row<model::Task>>& tasks,
              model::WallTime now, store::Budget& budget);

  // Returns the node for which the task must wait. Returns null if the task may be placed, and then
  // counts it towards the share of the nodes that are back. Call it at most once for each task.
  store::Row<model::Node> awaited_node(model::TaskId task);

 private:
  std::map<model::TaskId, store::Row<model::Node>> missing_;  // each task's former node
  int64_t share_left_ = 0;  // how many of those tasks may still be placed; may be negative
};

}  // namespace skep::scheduler
