// Which nodes an address is to lead to. Pure; any thread.
//
// Every node serves the published ports, so any node that is up will do, and two at once do no harm. That is why an
// address needs no fence, and why it never moves back by itself.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/store/view.hpp"

namespace skep::address {

// A provider's call and a cached record cost more than a short outage, so they wait this long for a silent node.
inline constexpr std::chrono::seconds kProviderPatience{10};
// A node that has come back gets an address only after this time, unless no other node is fit.
inline constexpr std::chrono::minutes kProbation{1};
inline constexpr size_t kRecordsMax = 8;

using Kind = model::AddressSpec::Kind;
using Targets = std::vector<model::AddressTarget>;

bool has_node(const Targets& targets, model::NodeId node);
// "node1, node2"
std::string names_of(const store::View& view, const Targets& targets);
// How the provider knows the node. Empty if it has no address for a record.
std::string known_as(const model::AddressSpec& spec, const model::Node& node);
// Why the node can't get the address now, such as "is drained"; or "".
std::string why_unfit(const model::FloatingAddress& address, const model::Node& node,
                      model::WallTime now);
// The nodes that could get it now. Reads all nodes.
Targets fit_nodes(const store::View& view, const model::FloatingAddress& address,
                  model::WallTime now);

struct Choice {
  Targets targets;
  std::string cause{};          // "node2 is down", if a node has lost it so
  model::WallTime next_look{};  // when time alone changes this; zero: never
};
// Without a fit node, the targets stay. `returned` says when nodes have come back.
Choice choose(const store::View& view, const model::FloatingAddress& address,
              const std::map<model::NodeId, model::WallTime>& returned, model::WallTime now);

// Begins a new epoch in which the address is to lead to `targets`.
void retarget(model::FloatingAddress& address, Targets targets, model::WallTime now);

}  // namespace skep::address
