// Assesses whether a cluster is healthy, and if it isn't, what is wrong and why.
//
// `skep status` and the web page both show the result, and monitoring systems alert on it. So
// states that the operator has asked for aren't reported as problems: a service that is starting or
// being updated, or a drained node that is switched off. Pure; any thread.
//
// The rules: docs/reference/status-checks.md
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <map>
#include <set>

#include "core/rules/modes.hpp"
#include "core/store/view.hpp"

namespace skep::status {

// A problem's severity. The values 0, 1 and 2 are the exit codes that monitoring plugins use.
enum class Level : uint8_t { ok, warning, critical };
inline constexpr std::array<std::string_view, 3> kLevelNames = {"ok", "warning", "critical"};

// The checks, in the order in which they are shown.
enum class Check : uint8_t {
  quorum,
  nodes,
  services,
  updates,
  volumes,
  certificates,
  disks,
  networks,
  firewall,
  first_feature,  // model::feature_rules() have this and the following numbers
};
// The check's name in `skep status`, such as "quorum".
std::string_view check_name(Check check);

// What a problem is about.
struct Subject {
  std::string_view kind = "cluster";  // or "node", "service", "volume"
  std::string id{};
  std::string name{};
};

// One problem that a status check has found. Its strings include text supplied by nodes and users,
// so they may contain arbitrary bytes.
struct Problem {
  Level level = Level::warning;
  Check check = Check::services;
  Subject subject;
  std::string what;      // "web runs 0 of 3 tasks"
  std::string why{};     // empty: unknown
  model::TaskId task{};  // a task whose logs may tell more
  // Tells it from the other problems of its subject, whatever their words. Problems of one subject and
  // topic have one cause. If it is empty, the check's name is the topic.
  std::string_view topic{};
  model::NodeId caused_by{};  // a node that is down, if that is why a service lacks tasks
  std::string command{};      // that mends it, for a notification; empty: there is no single one
};

// The topic of a service whose tasks don't run or don't answer, and that of a node that is down.
inline constexpr std::string_view kTasksTopic = "tasks", kDownTopic = "down";

// A port that a node's firewall closes to other machines.
struct ClosedPort {
  std::string port{};     // "80/tcp"
  std::string command{};  // opens it
  bool partly = false;    // the firewall admits some clients to every port
  bool bypassed = false;  // it is open all the same, because an earlier skep published it
};

// What a node says of itself when it is asked. None of it is in the store.
struct NodeHealth {
  std::string error{};          // why it gave no answer; the rest is then unset
  int64_t disk_percent = 0;     // how full the node's fullest disk is
  std::string disk_error{};     // an error of the disk with a manager's log
  int64_t drift = 0;            // differences in its networks that aren't repaired yet
  std::string network_error{};  // a fault that its probes have found
  std::string driver_error{};   // the error of a driver that the node needs
  std::string bundled{};        // the archive's programs that it uses: "runc 1.1.5, tini 0.19.0"
  std::string port_error{};     // why it can't listen on the port for users or for metrics
  std::string stopped_work{};   // which containers it keeps from working, and why
  // A request that a read-only socket has refused, by the service's name, or "/" and the container's.
  std::map<std::string, std::string> socket_refusals{};
  std::vector<ClosedPort> closed_ports{};  // of those that it publishes, or that it was asked about
  bool ignores_firewall = false;           // its balancer lacks that capability
};

// Whether the cluster has too many nodes to ask them all for their health.
bool asks_only_managers(const store::View& view);

// The inputs of assess() that aren't in the store.
struct Facts {
  model::WallTime now;
  model::NodeId leader;                               // none: this manager knows no leader
  std::map<model::NodeId, NodeHealth> node_health{};  // without the nodes that weren't asked
  std::set<std::string> lost_images{};                // stored images that no manager has, by name
  bool is_for_stacks = false;  // the view is a scoped one, on which only some checks make sense
};

using model::TaskCounts;

struct Report {
  std::vector<Problem> problems;           // the worst first, then by check and name
  std::map<Check, std::string> summaries;  // one for each check: "2 of 3 ready"
  std::map<model::ServiceId, TaskCounts> counts;
};

// Runs all status checks. Reads all nodes, services, tasks and cluster volumes.
Report assess(const store::View& view, const Facts& facts);

}  // namespace skep::status
