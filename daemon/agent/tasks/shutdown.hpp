// Stops a node's containers because its machine shuts down.
//
// Usually the leader has stopped most tasks by then. The rest stop in two groups, and the cluster
// volumes are unmounted in between: a task with the label skep.on-drain=stay may be the storage
// plugin that does the unmounting. Runs on the event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/agent/standalone/node_standalone_containers.hpp"
#include "daemon/agent/tasks/task_set.hpp"

namespace skep::agent {

// These implement Agent's methods of the same names. The arguments must outlive the call.
bool has_tasks_to_move(const TaskSet& tasks);
asio::awaitable<void> stop_containers(NodeContext& node, const TaskSet& tasks,
                                      NodeStandaloneContainers& standalone);

}  // namespace skep::agent
