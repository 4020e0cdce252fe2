// Which node a task goes to, and, when there is none, why not in one sentence.
//
// Tasks of the same service and spec are placed as a group. A node must pass every filter (ready,
// resources, constraints, platform, copies per node); the first that refuses is counted for the
// explanation. Among the rest, in this order: fewer recent failures of this service, fewer tasks of
// this service, fewer tasks at all, lower id. There is no score and no
// bin-packing: people can predict where a replica goes. Spread preferences, when there are any,
// divide the group over the values of a label first.
//
// The rules: docs/semantics.md#placement
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/scheduler/node_load.hpp"
#include "core/store/draft.hpp"

namespace skep::scheduler {

// Places as many of `tasks` as fit, low slots first; the others get the reason into status.error.
// All must be of one service and spec, and unplaced. `loads` follows the placements, since each
// depends on the one before. Tasks without their addresses are left as they are. Returns the rows
// that were changed.
std::vector<store::Row<model::Task>> place_group(store::Draft& draft, NodeLoads& loads,
                                                 const store::TasksBySlot& tasks,
                                                 model::WallTime now);

// Marks tasks REJECTED that may no longer stay where they are: the node stopped meeting their
// constraints, or its declared resources no longer carry the reservations.
// Each task is judged by its own spec: a task that a changed spec doesn't want here any more is
// replaced by the rolling update, at its pace.
void enforce(store::Draft& draft, model::NodeId node, model::WallTime now);

// Puts `next`, which no node can take, on the node of `old` if it would fit there without that task.
// It can be prepared there, but waits with its start until the old one has ended. Nobody else gets
// the room meanwhile. False: it would not fit. Costs the tasks of one node, and those of the service
// if it has a limit for each node.
bool share_place(store::Draft& draft, const model::Task& old, const model::Task& next,
                 model::WallTime now);

}  // namespace skep::scheduler
