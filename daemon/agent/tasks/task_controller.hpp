// Runs one task on this node: a coroutine that creates, starts, stops and removes the task's
// container (through lifecycle/container_controller.hpp), and reports the task's state to the
// leader.
//
//   ACCEPTED -> PREPARING -> READY -> STARTING -> RUNNING -> COMPLETE | FAILED
//
// A task waits in READY until the leader wants it to run. From any state, it goes to SHUTDOWN when
// the leader wants it stopped. A permanent error before STARTING makes it REJECTED.
//
// The state never goes backwards. Before the task goes on, each change is saved on disk, shown in
// the node's API and reported. If the container runtime or the registry is unavailable, the state
// stays, a condition says why, and the call is retried with backoff, or as soon as the runtime is
// back. Such an outage never affects a running task.
//
// RUNNING means that the task accepts connections, so balancers and rolling updates wait for it. A
// task stays STARTING until its health check passes or, without one, until it listens on its
// published TCP ports. An unhealthy task is taken out of load balancing at once, and is FAILED when
// it has stopped. The stop signal is delayed briefly, so that all nodes first stop sending it new
// connections.
//
// A task is never restarted here; the leader creates a new one. A finished task keeps its stopped
// container, for `docker inspect`, until the leader unassigns or removes the task. Volumes that
// another node may need are unmounted, and the container leaves its networks once its sockets have
// sent their remaining data.
//
// Runs on the event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"
#include "daemon/agent/agent_db.hpp"
#include "daemon/agent/assignments.hpp"
#include "daemon/agent/lifecycle/container_controller.hpp"
#include "daemon/agent/tasks/task_container.hpp"
#include "daemon/base/clock.hpp"
#include "sdk/os/backoff.hpp"

namespace skep::agent {

class TaskController final : private ContainerOwner {
 public:
  using Report = std::function<void(TaskReport)>;
  using Tasks = std::map<model::TaskId, std::unique_ptr<TaskController>>;

  // `tasks` has all tasks of the node, and must outlive this object.
  // `adopted`: the task was stored by a previous run of the agent.
  TaskController(NodeContext& node, const Tasks& tasks, Report report, const StoredTask& stored,
                 bool adopted)
      : TaskController(node, tasks, std::move(report), stored, adopted,
                       task_container(stored.assigned, node.options)) {}

  // Returns once the task is fully removed from this node. Run once; *this must outlive it.
  asio::awaitable<void> run();

  void assign(const AssignedTask& assigned);  // new desired state
  void unlist();                              // no longer assigned
  // Stops the task for the machine's shutdown, or because a sidecar loses its network, unless it is
  // stopping already. Requires: it hasn't ended.
  void interrupt();
  // Call when the container runtime is back after an outage. Clears the condition `retrying`
  // at once, before the failed operation has been retried. The retry may take long,
  // because the runtime first rolls back any container creation that the outage interrupted.
  void note_runtime_recovery();

  const StoredTask& stored() const { return stored_; }
  bool unwanted() const { return intent() != Intent::run; }
  bool has_ended() const { return stored_.status.state > model::TaskState::running; }

 private:
  TaskController(NodeContext& node, const Tasks& tasks, Report report, StoredTask stored,
                 bool adopted, TaskContainer container);

  Intent intent() const override;
  ImageNeed image_need() const override;
  Result<std::vector<SecretFile>> secret_files() const override;
  Status save_container() override;
  void complete_row(Container& row) const override { row.is_attended_task = needs_attendance(); }
  std::optional<FormerLog> former_log() const override;

  asio::awaitable<void> step();
  asio::awaitable<void> prepare_step();
  asio::awaitable<void> start_step();
  asio::awaitable<void> starting_step();
  asio::awaitable<void> running_step();
  // Applies the newest assignment to a running task that reloads (TaskSpec::reload_signal).
  asio::awaitable<void> reload_step();
  asio::awaitable<void> shut_down_step();
  asio::awaitable<void> ended_step();
  asio::awaitable<void> erase();

  asio::awaitable<Status> prepare();
  // Opens the task's host-mode ports, and starts the process. Returns the pid.
  asio::awaitable<Result<int64_t>> start();
  void show_host_ports();
  asio::awaitable<Status> await_cluster_volumes();
  bool has_lost_a_volume() const;
  // Whether this task must postpone its setup because the task that it replaces may still need the
  // same resource: a fixed IP address, a volume that may be limited to one node at a time, or a
  // folder that this task may edit or recreate.
  // True only while the desired state is READY. Such a task reports READY as soon as it has its image,
  // and does the rest of its setup when told to run. So does a sidecar, whose owner may be replaced
  // meanwhile.
  bool must_yield_to_predecessor() const;
  // Whether the task's process is running and is meant to keep running.
  bool goes_on() const;
  // Brings the status up to date with the container's health.
  void note_health();
  // Brings the condition logs_undelivered up to date.
  void note_log_problem();
  asio::awaitable<Status> drain_and_stop();
  asio::awaitable<Status> erase_once();

  // Whether the task runs only while a client waits for its exit (model::kAttendedLabel).
  bool needs_attendance() const;
  asio::awaitable<Status> await_attendance();

  // folders.cpp defines the following.
  // Whether the task has an observed folder or anonymous volume that isn't known to be written.
  bool observes_folders() const;
  // Brings what the status says of those up to date, without a report. Returns whether that has changed.
  asio::awaitable<bool> look_at_folders();
  // Adds the anonymous volumes that are kept by now to the status. Returns the others.
  asio::awaitable<std::vector<std::string>> look_at_anonymous_volumes();

  // listening.cpp defines the following.
  // Whether others can reach the task, so that the managers should know where it listens.
  bool tells_its_ports() const;
  // Makes the task unhealthy if it has long listened on `stray` in place of the ports `closed`. `since` is its memory.
  bool fails_for(const std::string& stray, const std::set<uint16_t>& closed, base::MonoTime& since);
  // Waits until its health check, if it has one, has a verdict.
  asio::awaitable<void> await_health();
  // Waits until the task listens on its published ports, and where its predecessor did. Returns a warning
  // if it listens on none of the former in time. Makes it unhealthy if it has moved from a port that it must serve.
  asio::awaitable<std::string> await_listening();
  // Brings what the status says of the task's ports up to date, and sets the time of the next look.
  asio::awaitable<void> check_ports();
  // Whether the task has one of those conditions.
  bool has_closed_ports() const;

  // sidecars.cpp defines the following, and explains the terms.
  bool is_sidecar() const { return !container_.config().spec.network_of.empty(); }
  // Whether this task is a sidecar that names the service of `other`.
  bool is_sidecar_of(const TaskController& other) const;
  // Whether `sidecar` may join this task's network now.
  bool offers_network_to(const TaskController& sidecar) const;
  // Chooses this sidecar's owner. Errors: busy while there is none; invalid if the owner has no
  // network namespace of its own.
  Status join_owner();
  void use_network_of(const TaskController& owner);
  // Finds the owner that this sidecar has joined, and interrupts the sidecar if that one has ended.
  void recheck_owner();
  void wake_sidecars();
  void interrupt_sidecars();

  // Enters and reports `state`, without the conditions that don't outlast the present one.
  void advance(model::TaskState state, std::string_view message);
  // Advances to `state`, which is FAILED or REJECTED, with the condition `failed`.
  void end_as(model::TaskState state, std::string why, model::ErrorCauses causes = {});
  // These change one condition. If it was different, they report the status and return true.
  bool set(model::TaskCondition condition);
  bool clear(model::ConditionKind kind);
  void report_retry(const Error& error);  // reports the error without changing the task's state
  void warn(const Error& error) const;
  void publish_status();
  void reserve_endpoints();
  void note_exit_code();
  void end_by_exit();
  asio::awaitable<void> pause();  // before the next try
  model::TaskId id() const { return stored_.assigned.task.id; }
  SandboxId sandbox() const { return container_.config().sandbox; }
  // Whether the container was ever fully prepared, even before skepd restarted. If so, users may
  // inspect it, and it is kept as part of the task's history. Stored with the status.
  bool was_prepared() const { return stored_.status.container.has_value(); }

  NodeContext& node_;
  const Tasks& tasks_;
  Report report_;
  StoredTask stored_;
  Status usable_;  // an error if this node can't run the task's spec
  ContainerController container_;
  bool listed_ = true;
  base::MonoTime release_at_{};  // until then, a stopped container is only disconnected
  bool erased_ = false;          // nothing is left on the node
  bool awaits_volumes_ = false;
  bool drained_ = false;
  bool ports_due_ = true;  // check_ports() should look now
  std::optional<base::MonoTime> first_port_look_, next_port_look_;
  // What reload_step() has applied. Neither is stored: a restarted skepd applies everything again.
  uint64_t reloaded_version_ = 0;  // the spec version whose files the program was told to read
  bool reload_due_ = true;
  std::optional<base::MonoTime> reloads_ignored_since_;
  Backoff delay_{node_.options.retry_first, node_.options.retry_max};
  base::MonoTime next_probe_report_;
  base::MonoTime next_look_;  // at its folders
  std::set<std::string> written_folders_;
  bool has_unwritten_volumes_ = true;                 // until a look finds none
  std::map<std::string, std::string> folder_stamps_;  // by volume; from the last look
};

}  // namespace skep::agent
