// Tracks the clients that are attached to the main processes of this node's containers.
//
// `docker run` attaches before the container has a process. Such a client waits here, and is
// connected after the runtime has created the process but before it starts. Each client has its own
// socket to the runtime, and nothing is buffered here.
//
// With Docker's StdinOnce option, stdin must close when the client disconnects, which also happens
// when skepd exits. So a marker file in the container's folder tells a restarted skepd to close it.
//
// Runs on the event loop.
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

  // attach() and resize() implement the ContainerAccess methods of the same names. Streams returned
  // by attach() may outlive this object, but must not be used after it is destroyed.
  asio::awaitable<Result<std::unique_ptr<ExecStreams>>> attach(std::string id, WithInput input);
  asio::awaitable<Status> resize(std::string id, uint16_t rows, uint16_t columns);

  // Call just before container `id` starts. Connects the clients that have already attached to it,
  // and sets its terminal's size. An error is reported to the affected client, not to the caller.
  asio::awaitable<void> before_start(std::string id);
  // Call when the process has exited. Each client then gets the remaining output, followed by EOF.
  void note_exit(const std::string& id);
  // Call for a container adopted after a restart of skepd. Closes its stdin if it has StdinOnce and
  // a client was attached to stdin before the restart.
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
