// Chooses a node for each task, or explains in one sentence why none fits.
//
// Tasks with the same service and spec are placed in one pass. The nodes that pass every filter
// (filters.hpp) are ranked by fewest recent failures of this service, fewest tasks of this service,
// fewest tasks overall, then lowest id. There is no scoring or bin-packing, so users can predict
// where a replica goes. Spread preferences, if any, first divide the tasks by a label's values.
//
// A global service's task can only go to its slot's node. A task whose slot has local volumes goes
// to its volume node, or waits for it (volume_nodes.hpp); a member of a placement group goes to
// the group's node (groups.hpp). A task with cluster volumes goes to a node that can attach
// them, preferably one that already has (volume_fit.hpp).
//
// The rules: docs/reference/semantics.md#placement
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "core/scheduler/candidates.hpp"
#include "core/scheduler/groups.hpp"
#include "core/scheduler/outages.hpp"
#include "core/scheduler/reboots.hpp"
#include "core/store/draft.hpp"

namespace skep::scheduler {

// Data that the scheduler computes from the cluster's stored objects, and keeps from one placement
// to the next.
struct Indexes {
  NodeLoads loads;
  NodePools pools;
  Reboots reboots;
  Returns returns;
  // By service name and slot, the tasks of removed services that may yet write to an anonymous volume.
  std::map<std::pair<std::string, model::Slot>, model::TaskId> leaving;
};

struct Placed {
  std::vector<store::Row<model::Task>> changed;
  // The earliest time at which a task stops waiting for the node that has its local volumes; zero
  // if no task has such a deadline.
  model::WallTime retry_at;
  store::TasksBySlot skipped;  // left for a later call, because of the budget or the scope
  bool full = false;           // no node takes any further task of this spec
  bool wants_room = false;     // a task waits, and the end of another task may help it
};

// Which tasks place_tasks() handles.
enum class Scope {
  tied,  // only those that go to, or wait for, the node of their data or their placement group
  all,
};

// Places as many of `tasks` as fit, in their order, and gives the rest a condition. Updates the
// nodes' loads in `indexes` after each placement, since the next choice depends on them. Requires:
// all tasks are unplaced, share one service and spec, and have their network addresses.
Placed place_tasks(store::Draft& draft, Indexes& indexes,
                   const std::vector<store::Row<model::Task>>& tasks, Scope scope,
                   model::WallTime now, store::Budget& budget);

// False if none of these nodes can take a task of that spec.
bool may_fit(const store::View& view, const NodeLoads& loads, const model::SpecKey& key,
             const std::set<model::NodeId>& nodes);

// Marks tasks REJECTED if their node no longer meets their constraints, or its declared resources
// no longer cover the reservations. Each task is checked against its own spec. If only a newer spec
// excludes this node, the rolling update replaces the task at its own pace. Constraints aren't
// checked for global services and jobs (core/orchestrator/modes.hpp does that), nor for tasks for
// which `is_moved` returns true (the caller moves those).
void enforce(store::Draft& draft, model::NodeId node, model::WallTime now,
             const std::function<bool(const model::Task&)>& is_moved);

// Whether the pending task will be placed as soon as another task has stopped, on the node that it is
// tied to or that was chosen for it. That task may belong to any service.
bool waits_for_a_stop(const model::Task& task);

// Handles a new task `next` that fits on no node: places it on the node of the task `old` if it
// would fit there without `old`, and otherwise returns false. The node can prepare `next`, but
// starts it only after `old` has terminated. No other task gets that capacity meanwhile. Scans the
// node's tasks; if `next` fits, also scans those of its placement group.
bool share_place(store::Draft& draft, const model::Task& old, const model::Task& next,
                 model::WallTime now);

}  // namespace skep::scheduler
