// The clients that are attached to the main processes of this node's containers.
//
// `docker run` attaches before the start, when a standalone container has no process yet. Such a
// client waits here, and the controller has it connected after the runtime has created the process
// and before it starts. Each client has its own socket to the runtime, and nothing is buffered
// here.
//
// With StdinOnce a process's input ends with its client, and no client outlives skepd. So a file in
// the container's folder tells the next skepd that a client had the input.
//
// Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "daemon/agent/containers/container_access.hpp"
#include "daemon/agent/containers/container_table.hpp"
#include "daemon/agent/options.hpp"
#include "daemon/drivers/runtime_driver.hpp"

namespace skep::agent {

class StdioStreams {
 public:
  StdioStreams(drivers::RuntimeDriver& runtime, ContainerTable& table, const AgentOptions& options)
      : runtime_(runtime), table_(table), options_(options) {}

  // As in ContainerAccess. The streams may be destroyed after this object, but not used.
  asio::awaitable<Result<std::unique_ptr<ExecStreams>>> attach(std::string id, WithInput input);
  asio::awaitable<Status> resize(std::string id, uint16_t rows, uint16_t columns);

  // Connects the waiting clients, and sets the terminal's size. A client gets its own error.
  asio::awaitable<void> before_start(std::string id);
  // Has the runtime send each client the rest of the output, and then its end.
  void note_exit(const std::string& id);
  // For a process adopted after a restart of skepd: closes its input if it has StdinOnce and a
  // client of the previous skepd had that input.
  asio::awaitable<void> end_abandoned_input(std::string id);

 private:
  struct Link;
  class Streams;

  asio::awaitable<Status> connect(Link& link);
  asio::awaitable<void> await_process(Link& link);  // until the link is connected, or never will be
  asio::awaitable<void> end_input(Link& link);
  asio::awaitable<void> send_end_of_input(const Link& link);
  Status mark_input_taken(const std::string& id) const;
  std::string input_mark(const std::string& id) const;
  std::vector<std::shared_ptr<Link>> links_of(const std::string& id);

  drivers::RuntimeDriver& runtime_;
  ContainerTable& table_;
  const AgentOptions& options_;
  std::vector<std::weak_ptr<Link>> links_;
  std::map<std::string, std::pair<uint16_t, uint16_t>> sizes_;  // rows and columns, for a start
};

}  // namespace skep::agent
