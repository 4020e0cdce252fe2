// Replaces terminated tasks, and starts tasks whose delay has passed.
//
// A successor is created immediately but held in READY until its restart delay has passed and its
// predecessor can no longer be running (core/orchestrator/restart.hpp). This module therefore
// tracks the tasks that have terminated or are no longer wanted, and the deadlines of held tasks.
//
// The rules: docs/semantics.md#restarts
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>

#include "core/model/id_source.hpp"
#include "core/planner/deadlines.hpp"
#include "core/planner/module.hpp"

namespace skep::planner {

class Restarts final : public Module {
 public:
  explicit Restarts(model::IdSource& ids) : ids_(ids) {}

  std::string_view name() const override { return "restarts"; }
  void load_task(const store::View& view, const store::Row<model::Task>& task) override;
  void follow(const store::View& view, const store::RowChange& change) override;
  void decide(store::Draft& draft, model::WallTime now, Turn& turn) override;
  std::optional<model::WallTime> next_deadline() const override { return waiting_.next(); }

 private:
  void follow_task(const store::Replaced<model::Task>& change);
  void follow_node(const store::View& view, const store::Replaced<model::Node>& change);
  void release_due(store::Draft& draft, model::WallTime now, Turn& turn);
  void settle(store::Draft& draft, const model::Task& task, model::WallTime now);

  model::IdSource& ids_;
  std::set<model::TaskId> stopped_;  // ended, or not wanted any more
  DueSet<model::TaskId> inherited_;  // the same, from before this leader
  Deadlines waiting_;                // held back in READY
};

}  // namespace skep::planner
