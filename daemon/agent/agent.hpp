// The part of a node that runs its tasks. It takes assignments from the managers and produces
// status reports.
//
// Level-triggered: assign() takes the full desired state each time, and any task not in it is
// stopped and removed from the node. Until the first assign() after startup the agent follows its
// database, so a worker without a manager keeps its containers. Stopping the agent leaves all
// containers running, and the next start adopts them. A database with no tasks may have been lost.
// In that case nothing is removed before the first assign(), and existing containers of assigned
// tasks are adopted.
//
// Everything runs on one loop (a single-threaded executor); drivers do the blocking work. Reports
// from one loop iteration are delivered in a single call right after it, with only the latest
// report for each task.
//
// Lifecycle: construct, start(), assign()..., stop(). Destroy the agent before the drivers and the
// loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/model/objects.hpp"
#include "core/model/result.hpp"
#include "daemon/agent/assignments.hpp"
#include "daemon/agent/networks/network_drivers.hpp"
#include "daemon/agent/node_resources.hpp"
#include "daemon/agent/options.hpp"
#include "daemon/agent/volumes/node_volumes.hpp"
#include "daemon/drivers/runtime_driver.hpp"
#include "daemon/netcheck/report.hpp"

namespace skep::agent {

class Agent {
 public:
  using Report = std::function<void(std::vector<TaskReport>)>;

  // The drivers must outlive the agent. `report` is called on the loop, never from within a call to
  // the agent.
  Agent(boost::asio::any_io_executor loop, drivers::RuntimeDriver& runtime, NetworkDrivers networks,
        std::vector<NamedVolumeDriver> volume_drivers, AgentOptions options, Report report);
  ~Agent();
  Agent(const Agent&) = delete;
  Agent& operator=(const Agent&) = delete;

  // Opens the database, restores the drivers' state and resumes every stored task. Call once,
  // before anything else. An unavailable runtime is not an error. Errors: the database is unusable.
  boost::asio::awaitable<Status> start();

  // Sets the full desired state. Requires: start() has succeeded.
  void assign(const AssignmentSet& wanted);
  // Applies network changes. Requires: start() has succeeded.
  void take(const NetworkChanges& news);
  // Takes this node's row, as the leader has it. Requires: start() has succeeded.
  void take_row(const model::Node& row);
  // Audits the networks now and starts repairing them. Also probes `peers`, or a sample of all
  // nodes if `peers` is empty. Takes at most ten seconds. Requires: start() has succeeded.
  boost::asio::awaitable<netcheck::NodeReport> check_networks(
      netcheck::NodeChoice peers = netcheck::NodeChoice());
  // Probes that sample alone, so that tunnel_trouble() is up to date.
  boost::asio::awaitable<void> probe_nodes();
  // What the audits have found so far, and what the balancer carries now.
  netcheck::DriftCounts drift() const;
  boost::asio::awaitable<netcheck::Traffic> traffic();
  // Such as "node1 can't reach node2 on UDP 4789"; empty if the tunnels work.
  std::string tunnel_trouble() const;
  // Whether this node has a session with a leader. Without one, it stops traffic to the dead itself.
  void set_managed(bool managed);
  // Moves traffic to the balancer that NetworkDrivers::balancer now returns, and releases the
  // previous one. Errors: conflict if only the release failed; any other error means the new
  // balancer is incomplete. The agent keeps retrying in both cases.
  boost::asio::awaitable<Status> swap_balancer();

  // The last observed status of every local task, for sending to a new manager.
  std::vector<TaskReport> reports() const;

  // Starts removing all tasks and cluster networks. For a node that is not in a cluster.
  void assign_nothing();
  // Stops and removes everything, for leaving the cluster. Returns when nothing is left. If the
  // runtime hasn't finished within `limit`, returns unavailable and keeps trying.
  boost::asio::awaitable<Status> remove_all(std::chrono::seconds limit);

  // Stops all coroutines and all reporting. Containers keep running.
  boost::asio::awaitable<void> stop();

  // `plugins` are the drivers in use, as reported to the managers.
  model::NodeDescription description(std::vector<model::EnginePlugin> plugins) const;

  // Valid from start() until the agent is destroyed.
  NodeResources resources();
  // Asks the volume drivers again what they support.
  void refresh_volume_drivers();
  // Adds a driver that appeared after start(). It must outlive the agent.
  void add_volume_driver(NamedVolumeDriver driver);

 private:
  class Core;
  std::unique_ptr<Core> core_;
};

}  // namespace skep::agent
