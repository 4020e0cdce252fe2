// Reconciles the node's tasks with their assignments, and adopts them after a loss of agent.db.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/tasks/task_set.hpp"

#include <algorithm>
#include <boost/asio/post.hpp>
#include <utility>

#include "daemon/base/log.hpp"

namespace skep::agent {

void TaskSet::load(const std::vector<StoredTask>& stored, bool all_known) {
  adoption_pending_ = !all_known;
  for (const StoredTask& task : stored) add_task(task, /*adopted=*/true);
}

void TaskSet::begin() {
  for (const auto& [id, task] : tasks_) node_.background.start(run(id));
}

void TaskSet::start_task(const AssignedTask& assigned) {
  add_task({.assigned = assigned}, /*adopted=*/false);
  node_.background.start(run(assigned.task.id));
}

void TaskSet::add_task(const StoredTask& stored, bool adopted) {
  const model::TaskId id = stored.assigned.task.id;
  auto task = std::make_unique<TaskController>(
      node_, tasks_, std::bind_front(&TaskSet::collect, this), stored, adopted);
  if (!adopted && task->stored().container.intended) {
    // The managers say this task has a container here, but agent.db had no row for it. Store one.
    const Status kept = node_.db->put(task->stored());
    if (!kept) base::log_error("agent", kept.error().message);
  }
  tasks_[id] = std::move(task);
}

asio::awaitable<void> TaskSet::run(model::TaskId id) {
  co_await tasks_.at(id)->run();
  tasks_.erase(id);
  leaving_.erase(id);
  tasks_changed_.notify();
  if (const auto again = wanted_again_.extract(id)) start_task(again.mapped());
}

void TaskSet::assign(const AssignmentSet& wanted) {
  if (!adoption_pending_) return reconcile(wanted);
  const bool first = !first_wanted_;
  first_wanted_ = wanted;
  if (!first) return;
  // These tasks may already be running, with ports published on this node (host mode). Register
  // those ports now, because the first sync of the ingress network would close any that it doesn't
  // know.
  for (const AssignedTask& task : wanted.tasks) {
    if (!tasks_.contains(task.task.id) && !task.task.ended())
      node_.sandboxes.adopt_ports(stored_sandbox_of(StoredTask{task, task.task.status}));
  }
  node_.background.start(adopt_existing());
}

void TaskSet::reconcile(const AssignmentSet& wanted) {
  std::set<model::TaskId> listed;
  wanted_again_.clear();
  for (const AssignedTask& task : wanted.tasks) {
    listed.insert(task.task.id);
    const auto known = tasks_.find(task.task.id);
    if (leaving_.contains(task.task.id)) {
      wanted_again_[task.task.id] = task;
    } else if (known != tasks_.end()) {
      known->second->assign(task);
    } else {
      start_task(task);
    }
  }
  for (const auto& [id, task] : tasks_) {
    if (listed.contains(id)) continue;
    leaving_.insert(id);
    task->unlist();
  }
}

asio::awaitable<void> TaskSet::adopt_existing() {
  std::vector<AssignedTask> first = first_wanted_->tasks;
  std::erase_if(first, [this](const AssignedTask& one) { return tasks_.contains(one.task.id); });
  std::vector<std::string> containers;
  for (const AssignedTask& task : first) containers.push_back(container_id_of(task.task.id));
  for (const auto& [id, container] : node_.owned) containers.push_back(id);
  // Tell the drivers that their state is fully restored. They may now remove any object that we
  // haven't told them about.
  const Status done = co_await node_.runtime.restore_done(std::move(containers));
  if (!done && done.error().kind != ErrorKind::unimplemented) {
    base::log_warning("agent",
                      "the runtime driver did not finish its restore: " + done.error().message);
  }
  std::vector<StoredSandbox> lost;
  for (const AssignedTask& task : first) {
    lost.push_back(stored_sandbox_of(StoredTask{task, task.task.status}));
    if (task.task.ended()) lost.back().open_ports.clear();
  }
  co_await node_.networks.adopt_existing(std::move(lost));
  adoption_pending_ = false;
  const AssignmentSet wanted = std::move(*first_wanted_);  // the latest: it may have changed
  first_wanted_.reset();
  // Start a controller for each task whose existing sandbox was taken over above. Do so even if the
  // task has been unassigned meanwhile, because only its controller can remove it.
  for (const AssignedTask& task : first) {
    if (node_.sandboxes.knows(sandbox_of(task).id)) start_task(task);
  }
  reconcile(wanted);
  tasks_changed_.notify();
  on_adopted_();
}

asio::awaitable<Status> TaskSet::all_removed(base::MonoTime deadline) {
  while (adoption_pending_ || !tasks_.empty()) {
    const auto left = deadline - base::mono_time();
    if (left <= left.zero()) {
      co_return fail(
          ErrorKind::unavailable,
          std::to_string(tasks_.size()) + " tasks could not be removed yet" +
              (node_.runtime_status.error.empty() ? "" : ": " + node_.runtime_status.error));
    }
    co_await tasks_changed_.changed_within(left);
  }
  co_return Status();
}

std::set<model::TaskId> TaskSet::lost_tasks() const {
  std::set<model::TaskId> lost;
  for (const auto& [id, task] : tasks_) {
    // Skip tasks that the managers have told to stop, since they get no traffic anyway. `lost` is
    // sent to other nodes in a single probe packet, which has no room for all of this node's old
    // tasks.
    if (!task->stored().assigned.task.wanted()) continue;
    const model::TaskStatus& status = task->stored().status;
    if (status.state > model::TaskState::running || status.is_unhealthy() || status.interrupted)
      lost.insert(id);
  }
  return lost;
}

void TaskSet::collect(TaskReport report) {
  if (node_.background.cancelled()) return;
  const bool first = collected_.empty();
  const auto same = std::ranges::find(collected_, report.id, &TaskReport::id);
  if (same != collected_.end()) {
    *same = std::move(report);
  } else {
    collected_.push_back(std::move(report));
  }
  if (!first) return;
  asio::post(node_.loop,
             node_.background.guard([this] { report_(std::exchange(collected_, {})); }));
}

}  // namespace skep::agent
