// Decides when a node may be restarted or removed: the order, the quorum, health and data. Pure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>

#include "cli/machine/facts.hpp"

namespace skep::cli::machine {

// Sorts nodes so that those the cluster can best spare come first: nodes that are down, then
// workers, followers, and the leader. An upgrade in this order tries the new version on workers
// before managers, and causes only one leader election.
Nodes in_safe_order(Nodes nodes);

// Whether the cluster has fewer than three managers, so that it can spare none.
bool has_few_managers(const Nodes& nodes);
// Says what that costs, and how to get three. Requires: has_few_managers().
std::string advice_on_few_managers(const Nodes& nodes);
// Checks that a majority of the managers would still be reachable if the node `id` went down.
// Errors: precondition if not.
Status keeps_quorum(const Nodes& nodes, const std::string& id);

// Checks that `machine`, which was reached at the ssh address recorded for `node`, really is that
// node. Errors: precondition if not.
Status is_same_node(const Node& node, const Facts& machine);

// Compares versions of skep. "1.0.0-rc2" is older than "1.0.0".
bool is_older(const std::string& version, const std::string& other);

// The running and desired task counts of a service. Not used for jobs.
struct Replicas {
  std::string name;
  int64_t running = 0;
  int64_t desired = 0;
  bool may_end = false;  // a task that has succeeded isn't restarted, or only much later
};

// The cluster's health at one moment. It leaves out problems that restarting a node can neither
// cause nor worsen, such as a full disk or a paused service update.
struct Health {
  std::map<std::string, Replicas> services;     // by id
  std::map<std::string, std::string> problems;  // of `skep status`, by check and object
};

// `services` and `status` are the responses to /services?status=1 and /skep/v1/status.
Health parse_health(const Json& services, const Json& status);

// Whether the node is ready and, if it is a manager, reachable.
bool is_up(const Node& node);

// Whether problems that the cluster already had when the command began make is_healthy() fail.
enum class OldProblems : uint8_t { count, ignore };
// Fails with `unavailable`, naming the first problem in `now`. Unlike in `skep status`, a task that
// is still starting is a problem, because the next node to be taken down may have the service's
// only running task.
Status is_healthy(const Health& now, const Health& start, OldProblems old);

// Lists the volumes and bind-mounted folders whose data may exist only on this node. `records` is a
// manager's response to /skep/v1/volume-records for the node, and `volumes` is the node's to /volumes.
std::vector<std::string> volumes_at_stake(const Json& records, const Json& volumes);

}  // namespace skep::cli::machine
