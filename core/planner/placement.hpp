// Finds a node for each task that has none.
//
// Tasks with the same service and spec are placed as a group (core/scheduler/scheduler.hpp). A
// group that fits nowhere is retried when a node changes or may have free capacity, not on every
// new task: thousands of pending tasks must not slow down new ones.
//
// The rules: docs/semantics.md#placement
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>

#include "core/planner/module.hpp"
#include "core/scheduler/node_load.hpp"
#include "core/scheduler/sharing.hpp"

namespace skep::planner {

class Placement final : public Module {
 public:
  std::string_view name() const override { return "placement"; }
  void reset(const store::View& view) override;
  void follow(const store::View& view, const store::RowChange& change) override;
  void decide(store::Draft& draft, model::WallTime now) override;
  std::optional<model::WallTime> next_deadline() const override { return retry_at_; }

 private:
  void follow_node(const store::Replaced<model::Node>& change);
  void follow_task(const store::Replaced<model::Task>& change);
  void forget(const model::Task& task);
  void place(store::Draft& draft, const model::SpecKey& key, model::WallTime now);

  scheduler::NodeLoads loads_;
  scheduler::SharedVolumes shared_;
  // By service and spec, low slots first, so that a partial placement fills 1..n.
  std::map<model::SpecKey, store::TasksBySlot> unplaced_;
  std::set<model::SpecKey> untried_;         // groups with a task that was not tried yet
  bool retry_all_ = false;                   // some node may take more than before
  std::optional<model::WallTime> retry_at_;  // a task may stop waiting for its home then
  // Rows that the scheduler already counted while placing the group.
  std::set<store::Row<model::Task>> counted_;
};

}  // namespace skep::planner
