// Implements Containers: lookups use the table in memory, actions go to the runtime driver.
//
// It never changes a task. When a user stops, kills or removes a container, the task's controller
// sees the exit and reports it, and the managers decide what follows.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <deque>
#include <map>

#include "daemon/agent/containers/container_table.hpp"
#include "daemon/agent/containers/containers.hpp"
#include "daemon/agent/containers/exec_streams.hpp"
#include "daemon/agent/containers/folder_watch.hpp"
#include "daemon/agent/options.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/drivers/runtime_driver.hpp"

namespace skep::agent {

// The runtime's last reported status.
struct RuntimeStatus {
  std::string trouble;  // "runtime containerd is not reachable: ..."; empty if healthy
  std::string version;  // "containerd 1.6.20"
};

class NodeContainers final : public Containers {
 public:
  NodeContainers(asio::any_io_executor loop, drivers::RuntimeDriver& runtime, ContainerTable& table,
                 const AgentOptions& options, const RuntimeStatus& runtime_status,
                 async::CoroutineGroup& background);

  // Starts draining the output of old exec processes, which outlive the agent and would block
  // without a reader. Call once, at startup.
  void release_old_execs();

  std::vector<std::shared_ptr<const Container>> list() const override;
  Result<std::shared_ptr<const Container>> find(std::string_view reference) const override;
  asio::awaitable<Result<bool>> stop(std::string id, std::string signal,
                                     std::optional<model::Nanoseconds> grace) override;
  asio::awaitable<Status> kill(std::string id, std::string signal) override;
  asio::awaitable<Status> remove(std::string id, bool force) override;
  asio::awaitable<Result<int64_t>> wait(std::string id, WaitCondition condition) override;
  asio::awaitable<Status> logs(std::string id, LogQuery query,
                               std::function<asio::awaitable<bool>(const LogLine&)> sink) override;
  Result<std::string> exec_create(ExecConfig config) override;
  Result<ExecState> exec_inspect(std::string_view exec_id) const override;
  asio::awaitable<Result<std::unique_ptr<ExecStreams>>> exec_start(std::string exec_id) override;
  asio::awaitable<Status> exec_resize(std::string exec_id, uint16_t rows,
                                      uint16_t columns) override;
  std::string runtime_problem() const override { return runtime_status_.trouble; }
  std::string runtime_version() const override { return runtime_status_.version; }

 private:
  asio::awaitable<void> follow_exec(std::string exec_id, std::shared_ptr<ExecProgress> exec);
  asio::awaitable<Result<std::unique_ptr<ExecStreams>>> start_created_exec(
      std::string exec_id, std::shared_ptr<ExecProgress> exec,
      std::unique_ptr<FifoExecStreams> streams);
  Status forget_old_execs();  // exhausted: all tracked execs are running
  FifoExecStreams::OnDetach detach_handler(std::string exec_id, std::shared_ptr<ExecProgress> exec);
  asio::awaitable<void> end_input(std::string exec_id, std::string container);

  asio::any_io_executor loop_;
  drivers::RuntimeDriver& runtime_;
  ContainerTable& table_;
  const AgentOptions& options_;
  const RuntimeStatus& runtime_status_;
  async::CoroutineGroup& background_;
  std::map<std::string, std::shared_ptr<ExecProgress>, std::less<>> execs_;
  std::deque<std::string> exec_order_;  // oldest first, for eviction
  const std::shared_ptr<FolderWatch::Shared> watches_ =
      std::make_shared<FolderWatch::Shared>(loop_);
};

}  // namespace skep::agent
