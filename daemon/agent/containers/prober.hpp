// Runs a health check's command in a container, one probe at a time.
//
// All probes of a container have the same exec id. So at most one exists, and the next skepd can kill
// one that this skepd left behind. A probe that exceeds its timeout is killed with its children. The
// timeout counts from the start of the process, so a slow runtime doesn't fail a probe.
//
// Both output streams go to one FIFO in the container's folder. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/posix/stream_descriptor.hpp>
#include <optional>
#include <string>
#include <vector>

#include "core/health/health.hpp"
#include "daemon/agent/options.hpp"
#include "daemon/drivers/runtime_driver.hpp"

namespace skep::agent {

// Where the probes of a container write. It exists once the container was probed.
std::string probe_fifo_path(const AgentOptions& options, const std::string& container);

class Prober {
 public:
  // The references must outlive this object. If the FIFO can't be made, probes have no output.
  Prober(const boost::asio::any_io_executor& loop, drivers::RuntimeDriver& runtime,
         const AgentOptions& options, const std::string& container, std::vector<std::string> argv);

  // A command that can't start for a reason inside the container is a failed probe. `pids_max` is the
  // container's limit; 0 or less: none. Errors: the runtime is unavailable, the node's disk is full, or the
  // container doesn't run; none of them says anything about its health.
  boost::asio::awaitable<Result<health::Probe>> probe(model::Nanoseconds timeout, int64_t pids_max);
  // Ends a probe that an earlier Prober may have left. Call it before the first probe.
  boost::asio::awaitable<void> kill_probe();

 private:
  // Returns why the container can't start the command, or nullopt if it has. Errors: as probe().
  boost::asio::awaitable<Result<std::optional<std::string>>> start(int64_t pids_max);
  // Returns the exit code, or nullopt at the limit. Errors: the runtime's.
  boost::asio::awaitable<Result<std::optional<int64_t>>> await_exit(model::Nanoseconds limit);
  boost::asio::awaitable<void> read_for(model::Nanoseconds time);
  boost::asio::awaitable<void> keep_reading();
  void read_output();

  drivers::RuntimeDriver& runtime_;
  const AgentOptions& options_;
  drivers::ExecRequest request_;
  boost::asio::posix::stream_descriptor fifo_;
  std::string output_;
  bool start_hangs_ = false;      // each try since a start that hung has run out of time
  bool outcome_unknown_ = false;  // of the last probe, which may still run
};

}  // namespace skep::agent
