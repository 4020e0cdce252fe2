// The filters that a node must pass to get a task, and the error message if no node passes.
//
// The filters are listed in a table in filters.cpp, each with its message, and applied in order. To
// add one, add it to that table and put the task's requirement into Demand. If tasks use up the
// required resource, also count it in NodeLoad.
//
// The rules: docs/reference/semantics.md#placement
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "core/rules/constraint.hpp"
#include "core/scheduler/node_load.hpp"
#include "core/scheduler/volume_fit.hpp"

namespace skep::scheduler {

// The most tasks per node, far more than a machine can run. The limit exists because all tasks of a
// node are evicted in one batch, whose size must be bounded.
inline constexpr size_t kTasksPerNodeMax = 10'000;

// Whether the node is ready and active.
bool takes_tasks(const model::Node& node);

// What the tasks of one spec ask of a node. It is worked out once for all nodes.
struct Demand {
  const model::ServiceSpec* spec = nullptr;
  model::SpecKey key;
  std::vector<model::Constraint> constraints;
  model::Resources reserved;
  uint64_t copies_max = 0;  // replicas on one node; 0: no limit
  std::vector<model::Platform> platforms;
  std::vector<std::string> volume_drivers;  // the drivers that a node may lack
  std::vector<std::string> grants;          // the model::kHostGrants that the node must allow
  bool publishes = false;  // the task needs a balancer, or its service has ports now
  std::set<std::pair<std::string, model::NetworkScope>> network_drivers{};  // of its networks
  bool encrypted = false;  // one of its overlays is encrypted, or `ingress` if it publishes
  model::FeatureLevel level = model::FeatureLevel::base;  // the lowest that can run this spec
  std::set<model::NodeId> cut_off{};  // of cut_off_nodes(); demand_of() leaves it empty
  VolumeFit volumes{};                // of the task being placed; demand_of() leaves it empty too
  size_t weight = 1;
  std::map<std::string, std::set<model::NodeId>> binds{};  // see data::nodes_for_binds()
};

// Collects a spec's requirements for a node. `spec` is view.spec(key), and must outlive the result.
Demand demand_of(const store::View& view, const model::ServiceSpec& spec,
                 const model::SpecKey& key);

// Adds what the cluster volumes that the spec mounts by name ask of a node: their drivers and their
// topology. This is for judging a node before there is a task for which volumes could be chosen.
void demand_named_volumes(const store::View& view, Demand& demand);

// The facts about one node that the scheduler's filters check.
struct Offer {
  const NodeLoad& load;
  size_t copies = 0;  // replicas of the service that it holds already
  // The task comes back after the node's shutdown, or waits there for its data to be moved. The node's
  // availability then doesn't bar it.
  bool is_return = false;
  bool resumes = false;  // see Task::resumes_on
};

// Applies the filters to nodes, and counts each refused node under the first filter that it fails.
class Refusals {
 public:
  // Whether the node passes all filters.
  bool passes(const Demand& demand, const Offer& offer);
  // The filters' explanations, the most frequent first; empty if no node was refused.
  std::string reasons() const;
  // The error message for a task that no node takes: "no suitable node (REASONS)".
  std::string explain() const;
  // Tells whether any node was refused for a lack of resources, and whether any was refused by the
  // task's placement constraints.
  model::ErrorCauses causes() const;

 private:
  std::map<size_t, size_t> nodes_;                   // the count of refusing nodes, by filter index
  std::map<size_t, std::set<std::string>> lacking_;  // drivers and paths, by filter index
};

}  // namespace skep::scheduler
