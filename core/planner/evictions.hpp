// Takes tasks off nodes that are down, drained or removed, or that no longer satisfy a service's
// constraints or reservations.
//
// A task is not taken away sooner than it must be:
//   - On a silent node, a task with data or of a job waits for a grace period. The node's row has the
//     time of the loss, so a new leader continues the wait. In a wide outage all tasks wait.
//   - A task that lost its node is wanted again if the node returns before a replacement has
//     taken over. The node never learns that the task was given up.
//   - On a node that is drained or against its constraints, a task of a start-first service serves
//     until its replacement runs. A pinned task has no replacement, and stops at once.
//
// The restart rules (core/orchestrator/restart.hpp) decide what happens to the slot. The
// constraints of a *changed service* are enforced by its rolling update, not here.
//
// The rules: docs/semantics.md#node-availability, docs/semantics.md#node-failure
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>
#include <tuple>

#include "core/model/id_source.hpp"
#include "core/planner/deadlines.hpp"
#include "core/planner/module.hpp"

namespace skep::planner {

class Evictions final : public Module {
 public:
  explicit Evictions(model::IdSource& ids) : ids_(ids) {}

  std::string_view name() const override { return "evictions"; }
  void start(const store::View& view) override;
  void load_task(const store::View& view, const store::Row<model::Task>& task) override;
  void follow(const store::View& view, const store::RowChange& change) override;
  void decide(store::Draft& draft, model::WallTime now, Turn& turn) override;
  std::optional<model::WallTime> next_deadline() const override { return deadlines_.next(); }

 private:
  void follow_node(const store::View& view, const store::Replaced<model::Node>& change);
  void follow_claim(const store::View& view, const store::Replaced<model::VolumeClaim>& change);
  // Stops watching the tasks of one slot, or of all the service's slots, and returns them.
  std::set<model::TaskId> wake(model::ServiceId service, std::optional<model::Slot> only);
  // Checks `task` again when its slot or service changes, and at `deadline` if there is one.
  void watch(const model::Task& task, model::WallTime deadline = {});

  void check(store::Draft& draft, const model::Task& task, model::WallTime now);
  void check_on_down_node(store::Draft& draft, const model::Task& task, const model::Node& node,
                          model::WallTime now);
  void check_leaving(store::Draft& draft, const model::Task& task, model::WallTime now);
  void check_lost(store::Draft& draft, const model::Task& task, const model::Node& node);

  model::IdSource& ids_;
  std::set<model::TaskId> due_;
  std::set<model::TaskId> left_behind_;  // of due_: they wait for a volume that has just moved away
  DueSet<model::TaskId> of_changed_services_;
  DueSet<model::NodeId> inherited_;  // not checked since this leader began
  std::set<std::tuple<model::ServiceId, model::Slot, model::TaskId>> watched_;  // by slot
  Deadlines deadlines_;
  std::set<model::NodeId> changed_;  // nodes whose tasks' constraints must be checked again
};

}  // namespace skep::planner
