// Finds the best node for a task without looking at all nodes.
//
// A *pool* holds the available nodes that meet one set of constraints. It is split into *branches*
// by the values of the node labels that the spread preferences name, and each branch is sorted by
// load. Pools are cached, and shared by services with the same constraints and preferences.
//
// Nodes are ranked by the service's recent failures there, then by its task count there, then by
// load. The search goes in order of load, and stops at the first node that passes the filters and
// has no failures and the minimum task count: no later node can beat it. At worst it reads all.
//
// The rules: docs/reference/semantics.md#placement
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "core/scheduler/filters.hpp"
#include "core/store/budget.hpp"

namespace skep::scheduler {

// The leader limits how much work it does at a time, and measures that work in objects read from
// the store (store::Budget). Examining this many nodes counts as one read.
inline constexpr size_t kNodesPerRead = 8;

// Counts the service's replicas on the node, to enforce max_replicas_per_node. Returns 0 if that
// limit isn't set. A task counts until it terminates. During an update, an old task and the new
// task that waits to replace it count as one replica.
size_t copies_on(const store::View& view, const Demand& demand, model::NodeId node,
                 model::TaskId without = {});
// Builds the scheduler filters' input for one node. Usually cheap: it scans the node's tasks only
// while an update is replacing one of the service's tasks there.
Offer offer_of(const store::View& view, const NodeLoads& loads, const Demand& demand,
               const NodeLoad& load);

struct NodePool {
  using ByLoad = std::set<std::pair<size_t, model::NodeId>>;  // by number of active tasks
  struct Member {
    store::Row<model::Node> row;
    ByLoad* branch = nullptr;
    std::optional<ByLoad::iterator>
        place;  // nullopt: the node is unavailable or doesn't meet the constraints
  };
  std::map<std::vector<std::string>, ByLoad> branches;  // by label values
  std::unordered_map<model::NodeId, Member> members;
  std::set<model::NodeId> excluded;  // the members whose `place` is nullopt
  size_t changes_seen = 0;           // how many of NodeLoads::changes() are applied
};

// Caches the eligible nodes for each set of constraints. The cache only saves time, and doesn't
// affect where tasks are placed.
class NodePools {
 public:
  // Returns the nodes that now meet the constraints of `demand`. Valid until the next call.
  const NodePool& pool_for(const Demand& demand, NodeLoads& loads, store::Budget& budget);

 private:
  using Key =
      std::pair<std::vector<std::string>, std::vector<std::string>>;  // constraints, preferences
  std::map<Key, NodePool> pools_;
};

// The nodes that can take a task of one spec, best first.
//
// Spread preferences divide the nodes into branches by label values; without any there is one
// branch. Branches are compared by failures, then by their count of the service's tasks (first
// preference first), then by the rest of Rank.
class Candidates {
 public:
  // The references must outlive this object. Meanwhile only nodes returned by best() may change.
  Candidates(const store::View& view, const NodeLoads& loads, const NodePool& pool,
             const Demand& demand, model::WallTime now);

  // The best node; none if no node can take another task.
  model::NodeId best();
  // Call after placing a task on best() and updating the loads.
  void placed();
  // How many nodes this search has examined. The scheduler charges that work to its budget.
  size_t looked_at() const { return looked_at_; }

 private:
  // How suitable a node is for the next task. The node with the lowest Rank is preferred.
  struct Rank {
    size_t failures = 0;    // recent failures, once they are many; a nearly full disk counts as one
    size_t of_service = 0;  // tasks of the service there
    size_t tasks = 0;
    model::NodeId node;
    auto operator<=>(const Rank&) const = default;
  };

  struct Branch {
    NodePool::ByLoad::const_iterator next, end;  // the nodes that aren't ranked yet
    // One counter of the service's tasks for each spread preference, in order. For example, when
    // spreading by zone and then by rack, totals[0] counts the tasks in this Branch's zone, and
    // totals[1] those in its rack. All Branches in that zone point to the same zone counter.
    std::vector<size_t*> totals{};
    std::vector<Rank> ranked{};  // a heap, the best in front
    bool settled = false;        // the front is the branch's best node that passes the filters
  };

  void rank(Branch& branch, model::NodeId node);
  size_t fewest_of_service() const;
  void settle(Branch& branch);
  static model::NodeId pop(Branch& branch);
  static bool better(const Branch& a, const Branch& b);

  const store::View& view_;
  const NodeLoads& loads_;
  const NodePool& pool_;
  const Demand& demand_;
  model::WallTime now_;
  std::vector<Branch> branches_;
  std::map<std::vector<std::string>, size_t> totals_;  // by prefix of the label values
  Branch* best_ = nullptr;
  std::optional<size_t> fewest_;  // fewest_of_service(), computed only in a long search
  size_t looked_at_ = 0;
};

}  // namespace skep::scheduler
