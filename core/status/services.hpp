// How many tasks a service runs, and why it doesn't run the others.
//
// The reason is rarely on the task that is wanted: that one waits out a restart delay, and its
// predecessor has the error. So each slot is read with its history. The functions walk the
// service's tasks. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/status/status.hpp"

namespace skep::status {

// The nodes on which a global service or job is about to get a task. The planner creates many tasks
// in steps, so those that exist may not be all. Empty for other modes.
std::vector<model::NodeId> unfilled_nodes(const store::View& view, const model::Service& service);

// Counts by Docker's rules. For a large part of the cluster it walks all tasks once, which is
// quicker than finding each through the index.
std::map<model::ServiceId, TaskCounts> count_tasks(
    const store::View& view, const std::vector<const model::Service*>& services);
// The same for all services.
std::map<model::ServiceId, TaskCounts> count_tasks(const store::View& view);

// Returns at most one problem of the service's tasks, and one of its update. `counts` are the
// service's.
std::vector<Problem> problems_of(const store::View& view, const model::Service& service,
                                 const TaskCounts& counts, model::WallTime now);

}  // namespace skep::status
