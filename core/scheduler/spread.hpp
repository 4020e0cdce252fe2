// Chooses the tasks that a rebalance must move to spread a service evenly.
//
// Nodes are compared by their count of the service's tasks. With spread preferences, the counts per
// label value (say, per zone and then per rack) are compared first. A task moves off the fullest
// node if an eligible node has fewer tasks than the fullest would have after the move. So three
// nodes with 4, 4 and 0 tasks get 3, 3 and 2 in two moves, and 2, 1, 1 is already even.
//
// The destinations aren't chosen here: the scheduler places the successors like any other task, by
// the same comparison. Pure; any thread.
//
// The rules: docs/reference/semantics.md#rebalancing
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

// The node's values of the labels that the service's spread preferences name, in their order.
std::vector<std::string> branch_of(const Demand& demand, const model::Node& node);

// The tasks that a rebalance should move; empty if the service's tasks are already spread as evenly
// as possible. Reads the service's tasks and all nodes. Errors: precondition, if the spread is
// uneven but the tasks may have data on their nodes.
Result<std::vector<model::TaskId>> tasks_to_move(const store::View& view,
                                                 const model::Service& service);

}  // namespace skep::scheduler
