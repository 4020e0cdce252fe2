// The tasks of this node: keeps a controller for each assigned task, and batches their reports.
//
// agent.hpp has the rules for assignments, for reports and for a lost database. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/agent/tasks/task_controller.hpp"

namespace skep::agent {

class TaskSet {
 public:
  using Report = std::function<void(std::vector<TaskReport>)>;

  // `node` must outlive this object. If agent.db may have lost tasks, `on_adopted` is called once
  // the agent knows again which tasks it has, that is, when adoption_pending() turns false.
  TaskSet(NodeContext& node, Report report, std::function<void()> on_adopted)
      : node_(node), report_(std::move(report)), on_adopted_(std::move(on_adopted)) {}

  // Loads the tasks that agent.db has stored. `all_known` is false if it may have lost some.
  void load(const std::vector<StoredTask>& stored, bool all_known);
  // Runs the loaded tasks. Call once, after the drivers' state is restored.
  void begin();
  // Starts, updates and removes tasks to match `wanted`, which is all that this node is assigned.
  void assign(const AssignmentSet& wanted);
  // Waits until no task is left. Errors: unavailable at `deadline`.
  asio::awaitable<Status> all_removed(base::MonoTime deadline);

  const std::map<model::TaskId, std::unique_ptr<TaskController>>& all() const { return tasks_; }
  // The tasks that are meant to run, but have ended, are unhealthy or were interrupted.
  std::set<model::TaskId> lost_tasks() const;
  // True while the agent doesn't know which tasks it has, because agent.db may have lost some. That
  // lasts until the leader's first assignments have arrived and been matched with local containers.
  bool adoption_pending() const { return adoption_pending_; }
  // Whether a task that is no longer assigned is still being removed.
  bool is_removing() const { return !leaving_.empty(); }

 private:
  void start_task(const AssignedTask& assigned);
  void add_task(const StoredTask& stored, bool adopted);
  void reconcile(const AssignmentSet& wanted);
  asio::awaitable<void> adopt_existing();
  asio::awaitable<void> run(model::TaskId id);
  void collect(TaskReport report);

  NodeContext& node_;
  Report report_;
  std::function<void()> on_adopted_;
  std::map<model::TaskId, std::unique_ptr<TaskController>> tasks_;
  std::map<model::TaskId, AssignedTask> wanted_again_;  // reassigned while being removed
  std::set<model::TaskId> leaving_;
  bool adoption_pending_ = false;
  std::optional<AssignmentSet> first_wanted_;  // while adoption_pending_
  std::vector<TaskReport> collected_;
  async::Signal tasks_changed_{node_.loop};
};

}  // namespace skep::agent
