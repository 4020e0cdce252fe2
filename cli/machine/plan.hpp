// Decides how machines enter a cluster: each one's role and address, or why they can't. Pure.
//
// The plan depends only on what the machines and the cluster are now. A machine that is a node
// already stays as it is, so a second run finishes what an interrupted one began.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/machine/facts.hpp"

namespace skep::cli::machine {

// The TCP port on which a new manager listens.
inline constexpr char kManagerPort[] = "2377";
// How far the machines' clocks may differ. Certificates tolerate a difference of one hour, but a
// much smaller one already distorts log timestamps and timed delays.
inline constexpr std::chrono::minutes kClockSkewMax{5};

// Describes the cluster that machines are being added to. `nodes` is empty if the cluster doesn't
// exist yet.
struct ClusterFacts {
  Nodes nodes;
  bool is_encrypted = false;
  int64_t data_path_port = 4789;
  std::chrono::seconds clock_ahead{};  // a manager's, as in Facts
};

// What the user has chosen.
struct Choices {
  std::optional<std::string> role;           // "manager" or "worker"
  std::optional<std::string> advertise;      // an interface, a subnet or "public"
  std::vector<std::string> address_pools{};  // of a new cluster
};

// The role and address with which one machine joins the cluster. Neither is set for a machine that
// is already a node.
struct Entry {
  bool as_manager = false;
  model::Ipv4 address;
};

struct Plan {
  std::vector<Entry> entries;  // one for each machine; the first forms a new cluster
  bool encrypts = false;       // all traffic between the nodes
};

// Decides the role and address with which each machine joins the cluster. Requires: at least one
// machine. Errors: precondition, with a line for each problem.
Result<Plan> plan_entries(const std::vector<Facts>& machines, const ClusterFacts& cluster,
                          const Choices& choices);

}  // namespace skep::cli::machine
