// The result of `skep net check` for one node.
//
// State flows from the store to the kernel in two steps. Each step is checked where both sides are
// known. A node compares its kernel with its view of the networks; a manager compares that view
// with the store (view_digest.hpp).
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/base/ids.hpp"

namespace skep::netcheck {

struct Finding {
  enum class State : uint8_t {
    present,      // a difference that was there at the time of the check
    repaired,     // a recently resolved difference
    unchecked,    // `text` says why nothing is known
    unreachable,  // `peer` doesn't answer the node's probes
    small_mtu,    // it answers only small ones
  };

  std::string network;  // its name; empty: the resolver, or the node as a whole
  std::string text;     // one sentence
  State state = State::present;
  std::chrono::milliseconds age{0};  // since the repair
  model::NodeId peer{};
  bool encrypted = false;  // the tunnel to `peer`
  auto operator<=>(const Finding&) const = default;
};

// A digest for each topic of the endpoint feed.
using ViewDigests = std::map<model::NetworkId, uint64_t>;

// The use of a table in which a node's balancer remembers flows, in entries.
struct TableUse {
  int64_t used = 0;
  std::optional<int64_t> capacity = {};  // none: no limit
  std::optional<int64_t> evicted = {};   // for lack of room; none: not counted
};
using TableUses = std::map<std::string, TableUse>;  // by name

// What a node's balancer carries now.
struct Traffic {
  struct Connections {
    std::string service;  // its name
    std::string network;  // likewise
    int64_t count = 0;
  };
  std::vector<Connections> connections;
  TableUses tables;
};

// The differences that a node's audits have found.
struct DriftCounts {
  uint64_t open = 0;      // at the last audit
  uint64_t repaired = 0;  // since skepd started
};

struct NodeReport {
  model::NodeId node;
  std::string name;  // the node's hostname
  std::vector<Finding> findings;
  ViewDigests views;  // empty on a node that has no cluster networks
  TableUses tables = {};
};

using Reports = std::vector<NodeReport>;
// The nodes to ask; empty: all.
using NodeChoice = std::set<model::NodeId>;

}  // namespace skep::netcheck
