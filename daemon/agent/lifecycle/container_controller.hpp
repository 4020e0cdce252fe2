// Controls one container on this node: prepares, starts, watches, stops and removes it.
//
// The caller is the container's owner: a task's controller or a standalone container. It decides
// what happens when, and retries; each call here is one idempotent attempt. This class runs the
// setup steps (steps.hpp), watches the main process across runtime outages, runs health checks,
// updates the ContainerTable and publishes events. It never restarts anything.
//
// While its controller exists, a container is not removed as an orphan. Runs on the event loop. The
// caller awaits one call at a time.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "daemon/agent/lifecycle/step.hpp"

namespace skep::agent {

// How a container's main process exited.
struct ProcessExit {
  bool vanished = false;  // the container is gone; exit status unknown
  int64_t exit_code = 0;
  bool oom_killed = false;
  std::string lost;  // why the real exit code is unknown; empty if known
  model::WallTime finished_at;
  std::string failure{};  // why the node has stopped it, if that was for a fault
};

class ContainerController {
 public:
  // The last stored state of a fully prepared container, for adopt() after a restart of skepd.
  enum class Phase : uint8_t { prepared, running, ended };

  // The references must outlive this object. It may be destroyed after undo(Undo::remove) has
  // succeeded, or once the node's background work has ended.
  ContainerController(NodeContext& node, ContainerOwner& owner, StoredContainer& stored,
                      ContainerConfig config);
  ~ContainerController();
  ContainerController(const ContainerController&) = delete;
  ContainerController& operator=(const ContainerController&) = delete;

  // Takes over a container from an earlier run of skepd. Call it first, if at all.
  void adopt(Phase phase);

  // Does the part of the setup that can be done early: pulls the image, and checks bind mounts and
  // templates. It acquires no volumes or ports, because another container may still hold them.
  // Returns the error of the first setup step that fails.
  asio::awaitable<Status> prefetch();
  // Creates the container by running all setup steps (image, network, mounts and so on), and adds
  // it to the ContainerTable. Requires: its network endpoints, stored().endpoints, have been
  // reserved with Sandboxes::reserve(). Errors: those of the failed step.
  asio::awaitable<Status> prepare();
  // Creates the container with its files, but without a network or a process. prepare() adds those,
  // and must still be called before each start. Requires: ContainerConfig::keeps_files.
  asio::awaitable<Status> create();
  // Replaces the configuration for all later calls. Requires: `config` has the same container id as
  // before, and no other call on this object is in progress.
  void reconfigure(ContainerConfig config) { shared_.config = std::move(config); }
  // Starts the process and returns its PID, which is above 0. Errors: a temporary error, or the
  // reason why the container will never start.
  asio::awaitable<Result<int64_t>> start();
  // Gives the running container its owner's current files, and sends it TaskSpec::reload_signal.
  // The program has accepted them if it answers the signal by starting a new child process, and
  // rejected them if it only executes itself again. It has ignored the signal if it does neither, or
  // has no handler, for 5 s. Errors: the runtime's or a step's.
  enum class Reload : uint8_t { accepted, rejected, ignored };
  asio::awaitable<Result<Reload>> reload();
  // Stops the process, if any, and waits for its exit. `signal` and `grace` default to the spec's
  // values. Errors: the runtime's.
  asio::awaitable<Status> stop(std::string signal = {},
                               std::optional<model::Nanoseconds> grace = {});
  // Releases the resources that prepare() set up; `extent` selects which ones. Requires: the
  // process isn't running. If a driver fails to release one resource, the others are still
  // released, and the driver's error is returned. After Undo::remove, the caller must save or
  // delete the container's database row.
  asio::awaitable<Status> undo(Undo extent);

  const ContainerConfig& config() const { return shared_.config; }
  const StoredContainer& stored() const { return shared_.stored; }
  const std::optional<ProcessExit>& exit() const { return exit_; }
  std::optional<bool> binds_files_only() const { return shared_.binds_files_only; }
  const std::string& probe_error() const { return shared_.probe_error; }
  const std::string& refused_edits() const { return shared_.refused_edits; }
  // Records that a client waits for the container's exit, for as long as it keeps the result.
  std::shared_ptr<void> attend();
  bool is_attended() const { return !attendance_.expired(); }
  // Whether the container is meant to run, now or later.
  bool is_wanted() const { return shared_.owner.intent() == ContainerOwner::Intent::run; }
  // Whether the container may exist although `docker ps` doesn't list it: it was never fully
  // prepared, or a user has removed it.
  bool is_hidden() const;
  // The ways in which the container differs from what was asked for. Usually empty.
  std::string warnings() const;
  // Why the container's output doesn't reach its log server; empty if it does. While the disk is
  // slow, this is the last answer that came in time.
  std::string log_problem();
  // Notified when the container exits, its health changes, or a background coroutine ends. The
  // ContainerOwner also notifies it when its intent() changes.
  async::Signal& changed() { return shared_.changed; }
  // Publishes an event for `docker events`, if the container is in the ContainerTable.
  void publish(std::string action, model::Labels more = {});
  // Announces that the kernel has killed one of the container's processes for lack of memory.
  void note_oom();
  // The caller is about to stop the running container for this reason. Its exit then counts as a
  // failure.
  void note_failure(std::string reason) { failure_ = std::move(reason); }

 private:
  asio::awaitable<Status> prepare_steps();
  asio::awaitable<Status> prepare_from(size_t step);
  asio::awaitable<Status> undo_from(size_t step, Undo extent);
  Container new_row() const;
  void show_state(const drivers::ContainerState& state);

  void begin_watch();
  asio::awaitable<void> watch();
  asio::awaitable<std::optional<ProcessExit>> watch_once();  // nullopt: the runtime is unavailable
  asio::awaitable<Result<drivers::ContainerExit>> wait_and_monitor();
  void note_exit(ProcessExit exit);
  asio::awaitable<void> describe();  // fills the row of an exited container
  asio::awaitable<void> background_pause(std::chrono::milliseconds delay);

  NodeContext& node_;
  StepContext shared_;
  const std::string& id_;
  std::vector<std::unique_ptr<ContainerStep>> steps_;
  std::string log_problem_;  // see log_problem()
  std::optional<ProcessExit> exit_;
  std::string failure_;
  std::weak_ptr<void> attendance_;
  bool shown_ = false;          // the container is, or was, in the ContainerTable
  bool oom_announced_ = false;  // the OOM event was published since the last start
  bool watching_ = false;
  bool describing_ = false;
  async::Signal removed_;  // the container is gone: background work need not wait any longer
};

}  // namespace skep::agent
