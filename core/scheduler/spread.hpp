// How evenly a service is spread, and which tasks must move to even it out.
//
// A node's *fullness* is the number of the service's tasks in each group that its spread
// preferences put the node in, outermost first, and then on the node itself. A task of the fullest
// node moves if a node that would accept it is emptier than its own node would be without it. So 4,
// 4, 0 becomes 3, 3, 2 in two moves, and 2, 1, 1 is even.
//
// Only the tasks are chosen here. Their successors are placed like any other task, by the same
// measure. Pure; any thread.
//
// The rules: docs/semantics.md#rebalancing
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/base/result.hpp"
#include "core/scheduler/filters.hpp"

namespace skep::scheduler {

// The limits for one rebalance. Each move costs a pass over the nodes.
inline constexpr size_t kMovesMax = 1000;
inline constexpr size_t kMovesTimesNodesMax = 1'000'000;

// The branch of the spread tree that a node is in: one label value per preference, outermost first.
std::vector<std::string> branch_of(const Demand& demand, const model::Node& node);

// The tasks that a rebalance should move; empty if the service is as even as it can be. Reads its
// tasks and all nodes. Errors: precondition (it is uneven, but its tasks may have data on their
// nodes).
Result<std::vector<model::TaskId>> tasks_to_move(const store::View& view,
                                                 const model::Service& service);

}  // namespace skep::scheduler
