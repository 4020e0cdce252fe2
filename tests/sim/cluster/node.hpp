// One node's skepd: the real session and volume queues, the real manager if it is one, and
// simulated tasks.
//
// This class connects them as daemon/membership does. Roles never change, and no node joins later.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>

#include "daemon/agent/session/session.hpp"
#include "daemon/manager/manager.hpp"
#include "tests/sim/cluster/checks.hpp"
#include "tests/sim/cluster/tasks.hpp"
#include "tests/unit/manager/memory_log.hpp"

namespace skep::sim::cluster {

class Node {
 public:
  // Receives whether the leader was told of the restart.
  using Stopped = std::function<void(const Status& announced)>;

  // The hosts below `managers` are managers. The references outlive this object.
  Node(Machines& machines, Checks& checks, size_t host, size_t managers);
  ~Node() { kill(); }

  // These are called outside of all processes.
  void start();
  // Ends skepd at once, if it runs.
  void kill();
  // Stops skepd as SIGTERM does, and then calls `stopped`. Requires: it runs until then.
  void stop(Stopped stopped);
  // Tells the leader that the machine shuts down. Requires: skepd runs.
  void announce_shutdown();

  // Null on a worker, and while skepd isn't running.
  manager::Manager* manager() { return manager_.get(); }
  Tasks& tasks() { return tasks_; }

 private:
  pki::NodeCredentials credentials() const;
  model::NodeDescription description() const;
  Status found_cluster(store::Draft& draft) const;
  void start_manager(asio::io_context& loop);
  void start_volumes(asio::io_context& loop);
  void start_session(asio::io_context& loop);
  asio::awaitable<void> say_goodbye(Stopped stopped);

  Machines& machines_;
  Checks& checks_;
  size_t host_;
  size_t managers_;
  manager::Disk disk_;
  Tasks tasks_;
  std::unique_ptr<manager::Manager> manager_;
  std::unique_ptr<agent::AgentSession> session_;
  std::optional<async::CoroutineGroup> background_;
  std::optional<agent::VolumeQueues> volumes_;
};

// The nodes, by host.
using Nodes = std::vector<std::unique_ptr<Node>>;

// The host of the manager that leads in the highest term, as far as it knows.
std::optional<size_t> leader_of(const Nodes& nodes);

}  // namespace skep::sim::cluster
