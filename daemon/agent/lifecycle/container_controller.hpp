// One container's life on this node: prepare, start, watch, stop, undo.
//
// The owner decides what happens when, and retries. Each call here makes one attempt and is
// idempotent. The controller runs the steps (steps.hpp), follows the main process across outages of
// the runtime, has its health checked, and keeps its row and events. It never restarts anything.
//
// A container is owned, and so safe from the sweep, as long as its controller exists.
//
// Runs on the loop. The owner awaits one call at a time.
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
  // What the owner last knew of a container that was fully prepared.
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

  // Prepares only what takes nothing from another container. Errors: the steps'.
  asio::awaitable<Status> prefetch();
  // Creates the container and shows it. Requires: the stored endpoints are reserved. Errors: the
  // steps'.
  asio::awaitable<Status> prepare();
  // Like prepare(), but without a network and a process, so prepare() must still precede each
  // start. Requires: ContainerConfig::keeps_files.
  asio::awaitable<Status> create();
  // Replaces the configuration for all later calls. Requires: the same id, and no call is being
  // awaited.
  void reconfigure(ContainerConfig config) { shared_.config = std::move(config); }
  // Starts the process and returns its PID, which is above 0. Errors: a temporary error, or the
  // reason why the container will never start.
  asio::awaitable<Result<int64_t>> start();
  // Returns once the process has ended, or if there is none. The defaults are the spec's. Errors:
  // the runtime's.
  asio::awaitable<Status> stop(std::string signal = {},
                               std::optional<model::Nanoseconds> grace = {});
  // Undoes the steps, as far as `extent` says. Requires: the process doesn't run. Errors: the
  // drivers'; the other steps are undone all the same. After Undo::remove the owner saves or
  // deletes what it stores.
  asio::awaitable<Status> undo(Undo extent);

  const ContainerConfig& config() const { return shared_.config; }
  const StoredContainer& stored() const { return shared_.stored; }
  const std::optional<ProcessExit>& exit() const { return exit_; }
  std::optional<bool> binds_files_only() const { return shared_.binds_files_only; }
  const std::string& probe_error() const { return shared_.probe_error; }
  // Whether the owner wants the container to run, now or later.
  bool is_wanted() const { return shared_.owner.intent() == ContainerOwner::Intent::run; }
  // Whether the container may exist although users can't see it: it was never fully prepared, or
  // they have removed it.
  bool is_hidden() const;
  // The ways in which the container differs from what was asked for. Usually empty.
  std::string warnings() const;
  // The source to store for a task that shows the latest result of warnings().
  ErrorSource warnings_source() const {
    return shared_.has_log_problem ? ErrorSource::log_driver : ErrorSource::other;
  }
  // Notified when the container's exit, health or background work changes. The owner also notifies
  // this signal when its intent changes.
  async::Signal& changed() { return shared_.changed; }
  // Announces an event of the container, if it has a row.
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
  std::optional<ProcessExit> exit_;
  std::string failure_;
  bool shown_ = false;          // the table has, or had, our row
  bool oom_announced_ = false;  // in this run
  bool watching_ = false;
  bool describing_ = false;
  async::Signal removed_;  // the container is gone: background work need not wait any longer
};

}  // namespace skep::agent
