// What `skep machine` knows about a machine and about a node. The functions only parse.
//
// A machine may be hostile. So its facts are compared and printed, but never put into a command.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>
#include <vector>

#include "cli/json.hpp"
#include "core/base/address.hpp"
#include "core/base/result.hpp"
#include "core/base/time.hpp"

namespace skep::cli::machine {

// One address of a network interface.
struct Interface {
  std::string name;
  model::Ipv4 address;
};

// How skep has come onto a machine.
enum class Installed : uint8_t { no, archive, package };

// What survey.sh has found on a machine.
struct Facts {
  std::string target;  // where we have logged in; it names the machine in messages
  std::string hostname;
  std::string architecture;  // "amd64"
  std::string boot_id;
  std::chrono::seconds clock_ahead{};  // of this computer's clock
  std::vector<Interface> interfaces;   // without those that only containers reach
  model::Ipv4 arrival;                 // the address at which ssh arrived; none with IPv6
  model::Ipv4 dialled;                 // the address that ssh called, if known; NAT makes it differ
  std::set<std::string> ports;         // in use: "TCP 22"
  bool is_in_swarm = false;            // Docker's
  bool has_wireguard = false;
  bool has_ca_certificates = false;  // the roots with which it verifies public servers
  Installed installed = Installed::no;
  std::string build;               // of the archive whose skepd runs; empty: none does
  std::string state = "inactive";  // Docker's LocalNodeState, or "stopped" for a node without skepd
  std::string node;                // its id; empty: none, or unknown
  bool is_manager = false;
  std::string certificate;  // the node's, as DER; empty: none

  bool is_member() const { return state != "inactive"; }
};

// The values of all lines "KEY=VALUE" in `text` that have this key.
std::vector<std::string> values_of(std::string_view text, const std::string& key);
// The value of the last line "KEY=VALUE" in `text` that has this key, or "" if there is none.
std::string value_of(std::string_view text, const std::string& key);

// Parses what survey.sh has just printed. Errors: invalid if it is incomplete.
Result<Facts> parse_facts(std::string_view survey, model::WallTime now);

// A node, as the managers see it.
struct Node {
  std::string id;
  std::string name;
  std::string version;          // of its skepd
  std::string ssh_target;       // empty: it has joined by hand
  std::string manager_address;  // HOST:PORT; empty unless it is in the managers' group
  bool is_manager = false;      // or about to become one, or not yet out of their group
  bool is_reachable = false;    // as a manager, and not shutting down
  bool is_leader = false;
  bool is_ready = false;
  bool is_drained = false;
  bool is_absent = false;  // it has left the cluster, or has never finished its join
};
using Nodes = std::vector<Node>;

// Parses the response to GET /nodes/ID.
Node parse_node(const Json& node);
// Returns null if no node has this id.
const Node* find_node(const Nodes& nodes, const std::string& id);

// Succeeds if there are no problems. Otherwise the error has a line for each.
Status refuse_if_any(const std::vector<std::string>& problems);

}  // namespace skep::cli::machine
