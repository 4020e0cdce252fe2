// A snapshot of the cluster at one moment, as a watcher sees it: short rows, and the status.
//
// Rows are immutable, so two snapshots are compared by their rows' addresses, and only what differs
// is printed. A snapshot holds nothing that the role `read` may not see. Everything here walks
// whole tables: call it in a LargeRead.
//
// The format: docs/status-checks.md#the-api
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

// `self` is the manager that has `view` and `facts`.
ClusterSnapshot take_cluster_snapshot(std::shared_ptr<const store::View> view,
                                      const status::Facts& facts, model::NodeId self);

// The line of JSON that brings a watcher from `before` to `after`; empty if it would see no change.
// Without `before`, the line has everything.
std::string difference_line(const ClusterSnapshot* before, const ClusterSnapshot& after);

}  // namespace skep::api
