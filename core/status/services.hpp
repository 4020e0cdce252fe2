// Counts a service's running tasks, and explains why the others aren't running.
//
// The reason is rarely on a slot's current task, which is usually just waiting out a restart delay:
// its predecessor has the error. So each slot is read with its history. The functions read all of
// the service's tasks. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/status/status.hpp"

namespace skep::status {

// Returns the nodes on which a global service or job should have a task, but has none yet. That can
// happen because the leader creates only a limited number of tasks at a time. Empty for other
// modes.
std::vector<model::NodeId> unfilled_nodes(const store::View& view, const model::Service& service);

// Counts each service's tasks as Docker does. If the services make up a large part of the cluster,
// it scans all tasks once, which is quicker than using the index.
std::map<model::ServiceId, TaskCounts> count_tasks(
    const store::View& view, const std::vector<const model::Service*>& services);
// Counts the tasks of all services.
std::map<model::ServiceId, TaskCounts> count_tasks(const store::View& view);

// Returns the service's problems: at most one about its tasks, one about its update, and those of
// its schedule. `counts` is the service's result from count_tasks().
std::vector<Problem> problems_of(const store::View& view, const model::Service& service,
                                 const TaskCounts& counts, model::WallTime now);

// Makes `problem` name the deploy with which it has begun, and the way back.
void blame_revision(const model::StackRevision& revision, Problem& problem);
// One for each stack that the leader has just rolled back.
std::vector<Problem> undone_deploys(const store::View& view, model::WallTime now);

}  // namespace skep::status
