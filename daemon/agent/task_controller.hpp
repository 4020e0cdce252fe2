// A coroutine that drives one task through its states, from assignment to final cleanup.
//
//   ACCEPTED -> PREPARING (namespace, network, volumes, container; images/task_images.hpp says when
//   the image is pulled) -> READY (waits for desired > READY) -> STARTING -> RUNNING -> COMPLETE | FAILED
//   any -> SHUTDOWN when that is desired;  before STARTING a final error is REJECTED
//
// Invariants: the observed state never goes backwards, and every change is stored, shown and
// reported before the next step. A transient failure (runtime or registry unavailable) leaves the
// state unchanged and sets status.error. The step is retried with backoff, or as soon as the
// runtime recovers. An outage never causes a running task to be touched.
//
// RUNNING means that the task accepts connections. A task with published TCP ports stays STARTING
// until it listens, so balancers and rolling updates wait for that. The stop signal is delayed
// briefly so that all nodes can withdraw the task.
//
// It deliberately never restarts anything. A finished task is kept until the managers unassign it
// or request its removal. Its container is stopped but can be inspected. Volumes that another node
// may need are unmounted, and its network is released once its sockets have sent what it wrote.
//
// Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <functional>
#include <optional>
#include <string>

#include "core/model/objects.hpp"
#include "core/model/result.hpp"
#include "daemon/agent/agent_db.hpp"
#include "daemon/agent/assignments.hpp"
#include "daemon/agent/containers/container_table.hpp"
#include "daemon/agent/images/task_images.hpp"
#include "daemon/agent/networks/task_networks.hpp"
#include "daemon/agent/options.hpp"
#include "daemon/agent/volumes/node_volumes.hpp"
#include "daemon/agent/volumes/path_probes.hpp"
#include "daemon/base/async/blocking_work.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/drivers/runtime_driver.hpp"

namespace skep::agent {

// State shared by all tasks on a node. Owned by the Agent, which outlives its tasks.
struct TaskContext {
  boost::asio::any_io_executor loop;
  const AgentOptions& options;
  drivers::RuntimeDriver& runtime;
  TaskImages& images;
  TaskNetworks& networks;
  NodeVolumes& volumes;
  async::BlockingWork& disk;  // for the node's own folders; user paths are checked by `paths`
  PathProbes& paths;
  AgentDb& db;
  ContainerTable& table;
  NodeEvents& events;
  async::CoroutineGroup& background;
  async::Signal& runtime_recovered;              // notified when the runtime recovers
  std::function<std::string()> runtime_problem;  // "" if healthy
  std::function<void(TaskReport)> report;
};

// How a container's main process exited.
struct TaskExit {
  bool vanished = false;  // the container is gone; exit status unknown
  int64_t exit_code = 0;
  bool oom_killed = false;
  std::string lost;  // why the real exit code is unknown; empty if known
  model::WallTime finished_at;
};

class TaskController {
 public:
  // `adopted`: the task was stored by a previous run of the agent.
  TaskController(TaskContext& context, StoredTask stored, bool adopted);
  TaskController(const TaskController&) = delete;
  TaskController& operator=(const TaskController&) = delete;

  // Returns once the task is fully removed from this node. Run once; *this must outlive it.
  boost::asio::awaitable<void> run();

  void assign(const AssignedTask& assigned);  // new desired state
  void unlist();                              // no longer assigned

  const StoredTask& stored() const { return stored_; }
  const std::string& container_id() const { return container_id_; }

 private:
  boost::asio::awaitable<void> step();
  boost::asio::awaitable<void> prepare_step();
  boost::asio::awaitable<void> start_step();
  boost::asio::awaitable<void> running_step();
  boost::asio::awaitable<void> shut_down_step();
  boost::asio::awaitable<void> ended_step();
  boost::asio::awaitable<void> erase();

  boost::asio::awaitable<Status> prepare();
  // Whether the task is held back, and has a volume that its predecessor may still need on another
  // node. It is then READY once it has its image; the rest is prepared when it is told to run.
  bool must_leave_volumes_to_predecessor() const;
  boost::asio::awaitable<Status> attach();
  boost::asio::awaitable<Status> make_container();
  // Calls the runtime's create, but gives up if the task is no longer wanted: populating a volume
  // can take minutes.
  boost::asio::awaitable<Result<drivers::CreatedContainer>> create(
      const drivers::ContainerRequest& request);
  // The task's mounts, with every volume published to the container.
  boost::asio::awaitable<Result<std::vector<drivers::ContainerMount>>> mounts();
  boost::asio::awaitable<Status> check_sources();  // bind sources
  Container shown_container() const;
  // Brings the image to the node and stores its configuration, unless that was done in this run.
  // Gives up if the task is no longer wanted.
  boost::asio::awaitable<Status> ensure_image();
  // What a running task doesn't get as it was asked for. Usually empty.
  std::string warnings() const;
  boost::asio::awaitable<void> stop_wanted();
  boost::asio::awaitable<void> await_listening();
  boost::asio::awaitable<void> drain();
  boost::asio::awaitable<Status> stop_container();
  boost::asio::awaitable<void> await_sent();
  boost::asio::awaitable<void> unmount_volumes();
  boost::asio::awaitable<Status> release_network();
  // Whether a finished task has a container that was never fully prepared. Users can't see such a
  // container, so they couldn't tell what holds its volumes.
  bool has_unseen_container() const;
  boost::asio::awaitable<Status> drop_container();
  boost::asio::awaitable<Status> erase_once();
  // Watches the running container until it exits, across runtime outages.
  boost::asio::awaitable<void> watch();
  boost::asio::awaitable<bool> watch_once();  // true: ended
  boost::asio::awaitable<void> describe();    // fills the table row of an exited container

  void advance(model::TaskState state, std::string_view message, std::string error);
  void trouble(const Error& error);  // reports it; the state is kept
  void publish_status();
  void reserve_endpoints();
  void end_by_exit();
  model::TaskId id() const { return stored_.assigned.task.id; }
  void note_exit(TaskExit exit);
  void begin_watch();
  bool unwanted() const;
  boost::asio::awaitable<void> pause();  // before the next try
  boost::asio::awaitable<void> background_pause(std::chrono::milliseconds delay);
  // Whether the container was ever fully prepared, in this run or an earlier one. If so, users may
  // inspect it, and what it left is part of the task's history. Stored with the status.
  bool was_prepared() const { return stored_.status.container.has_value(); }
  void show_known_container();  // if prepared

  TaskContext& context_;
  StoredTask stored_;
  std::string container_id_;
  std::string name_;  // the task's id, for the log
  bool adopted_;
  bool listed_ = true;
  bool watching_ = false;
  bool describing_ = false;
  bool erased_ = false;  // nothing is left on the node
  bool drained_ = false;
  bool unmounted_ = false;
  bool shown_ = false;              // the table has, or had, our row
  std::optional<TaskImage> image_;  // once ensure_image() has succeeded
  std::optional<TaskExit> exit_;
  std::chrono::milliseconds delay_{0};
  async::Signal changed_;  // desired state changed, exited, or background work finished
  async::Signal removed_;  // the container is gone: background work need not wait any longer
};

}  // namespace skep::agent
