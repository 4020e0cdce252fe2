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
// Lifecycle: open(), start(), assign()..., stop(). Destroy the agent before the drivers and the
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

#include "core/base/result.hpp"
#include "core/model/objects.hpp"
#include "daemon/agent/assignments.hpp"
#include "daemon/agent/networks/network_drivers.hpp"
#include "daemon/agent/node_resources.hpp"
#include "daemon/agent/options.hpp"
#include "daemon/agent/volumes/node_volumes.hpp"
#include "daemon/drivers/runtime_driver.hpp"
#include "daemon/netcheck/report.hpp"

namespace skep::agent {

struct DriverUse {
  bool has_objects = false;  // volumes or networks
  bool is_busy = false;      // a container uses one of them, or a balancer has rules in the kernel
  Status restored;           // fails until a volume driver has listed and restored its volumes
};

class Agent {
 public:
  using Report = std::function<void(std::vector<TaskReport>)>;

  // Creates the agent's folders and opens its database. The drivers must outlive the agent.
  // `report` receives the tasks' statuses; it is called on the event loop, never from within a call
  // to the agent. Fails on a disk or database error.
  static Result<std::unique_ptr<Agent>> open(asio::any_io_executor loop,
                                             drivers::RuntimeDriver& runtime,
                                             NetworkDrivers networks,
                                             std::vector<NamedVolumeDriver> volume_drivers,
                                             AgentOptions options, Report report);
  virtual ~Agent() = default;

  // Restores the drivers' state and resumes every stored task. Call once,
  // before anything else. An unavailable runtime is not an error. Errors: the database is unusable.
  virtual asio::awaitable<Status> start() = 0;

  // Sets the full desired state. Requires: start() has succeeded.
  virtual void assign(const AssignmentSet& wanted) = 0;
  // Applies network changes. Requires: start() has succeeded.
  virtual void take(const NetworkChanges& changes) = 0;
  // Gives the agent the leader's record of this node. The record lists the overlay endpoints of the
  // node's standalone containers, and the address at which the managers see the node. Requires:
  // start() has succeeded.
  virtual void take_row(const model::Node& row) = 0;
  // Checks now whether the kernel's network configuration differs from what skep has set up, and
  // starts repairs. Also sends test packets to `peers`, or to a sample of all nodes if `peers` is
  // empty. Takes at most 10 s. Requires: start() has succeeded.
  virtual asio::awaitable<netcheck::NodeReport> check_networks(
      netcheck::NodeChoice peers = netcheck::NodeChoice()) = 0;
  // Sends test packets to a sample of the other nodes to update tunnel_error(). Unlike
  // check_networks(), it doesn't verify this node's network configuration.
  virtual asio::awaitable<void> probe_nodes() = 0;
  // For metrics. drift() counts the differences found between the kernel's network state and what
  // skep has set up, both unrepaired and repaired. traffic() returns the load balancer's current
  // connection counts.
  virtual netcheck::DriftCounts drift() const = 0;
  virtual asio::awaitable<netcheck::Traffic> traffic() = 0;
  // Why the tunnels fail, such as "node1 can't reach node2 on UDP 4789"; empty if they work.
  virtual std::string tunnel_error() const = 0;
  // Sets whether this node is connected to the leader. While it isn't, no manager reports which
  // tasks and nodes have died, so the agent detects dead ones by itself and stops sending traffic
  // to them.
  virtual void set_managed(bool managed) = 0;
  // Moves traffic to the load balancer driver that NetworkDrivers::balancer now returns, and
  // removes the previous balancer's state from the kernel. Errors: conflict if only that removal
  // failed; any other error means that the new balancer isn't fully set up. The agent keeps
  // retrying in both cases.
  virtual asio::awaitable<Status> swap_balancer() = 0;

  // The last observed status of every local task, for sending to a new manager.
  virtual std::vector<TaskReport> reports() const = 0;

  // Starts removing all tasks and cluster networks. For a node that is not in a cluster.
  virtual void assign_nothing() = 0;
  // Stops and removes everything, for leaving the cluster. Returns when nothing is left. If the
  // runtime hasn't finished within `limit`, returns unavailable and keeps trying.
  virtual asio::awaitable<Status> remove_all(std::chrono::seconds limit) = 0;

  // Before a machine shuts down, the leader moves or stops some of its tasks. Returns whether this
  // node still has such a task that hasn't been told to stop.
  virtual bool has_tasks_to_move() const = 0;
  // Call when the machine shuts down. Stops every container with its own stop signal and grace
  // period, and unmounts the cluster volumes. Needs no manager. If stopping takes much longer than
  // the grace period, logs a warning and gives up. Call stop() afterwards.
  virtual asio::awaitable<void> stop_containers() = 0;

  // Stops all coroutines and all reporting. Containers keep running.
  virtual asio::awaitable<void> stop() = 0;

  // Describes this node for the managers. `plugins` are the drivers in use.
  virtual model::NodeDescription description(std::vector<model::EnginePlugin> plugins) const = 0;

  // The interfaces for the Engine API. Valid from start() until the agent is destroyed.
  virtual NodeResources resources() = 0;
  // Asks the volume drivers again what they support.
  virtual void refresh_volume_drivers() = 0;
  // These add a driver that appeared after start(). It must outlive the agent. A network driver's `name` is
  // the one that users give, and a balancer's is the configured one.
  virtual void add_volume_driver(NamedVolumeDriver driver) = 0;
  virtual void add_network_driver(std::string name, drivers::NetworkDriver& driver) = 0;
  virtual void add_balancer(std::string name, drivers::BalancerDriver& driver) = 0;
  // Stops offering the driver. Its volumes and networks stay on record, for its return.
  virtual void remove_driver(const drivers::Plugin& plugin) = 0;
  // What this node has of the driver.
  virtual DriverUse use_of(const drivers::Plugin& plugin) const = 0;
  // Call when NetworkDrivers::balancer returns another driver, or its capabilities have changed. Does what
  // swap_balancer() does, in the background.
  virtual void follow_balancer() = 0;
};

// The description that this node reports to the managers: name, platform, resources, routes.
// Uses uname and sysconf; `plugins` is left empty. Never fails: unknown values are zero.
model::NodeDescription describe_node(const std::string& hostname);

}  // namespace skep::agent
