// The cluster's state as GET /skep/v1/watch streams it to clients, such as the web UI: a summary of
// each node, service, task and revision of a stack, and the report of `skep status`.
//
// After the first snapshot, only differences are sent. Store rows are immutable, so comparing
// pointers finds the changed rows. The output has nothing that the role `read` may not see. These
// functions scan whole tables, so call them off the event loop, in a LargeRead.
//
// The format: docs/reference/status-checks.md#the-api
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/status/status.hpp"

namespace skep::api {

struct ClusterSnapshot {
  std::shared_ptr<const store::View> view;  // without tasks, if they are too many for a watcher
  model::WallTime time;
  std::map<model::ServiceId, status::TaskCounts> counts;
  std::string status;  // JSON
};

// Computes the task counts and the status report. `view` is the stored cluster state, and `facts`
// has the other inputs: the time, the leader and the nodes' health. `self` is this manager's id.
ClusterSnapshot take_cluster_snapshot(std::shared_ptr<const store::View> view,
                                      const status::Facts& facts, model::NodeId self);

// Prints the changes from `before` to `after` as one JSON line for GET /skep/v1/watch, or "" if
// there are none. If `before` is null, prints all of `after`.
std::string difference_line(const ClusterSnapshot* before, const ClusterSnapshot& after);

}  // namespace skep::api
