// Gives a service the slots that its mode asks for (modes.hpp), by creating and stopping tasks.
//
// It doesn't replace outdated tasks; the rolling update does. A job has no rolling update: a new
// run removes the tasks of the one before and begins with vacant slots. Only a scheduled job keeps
// them as history. Tasks never move back to a returning node.
//
// The rules: docs/reference/semantics.md#slots, docs/reference/semantics.md#jobs
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/ids.hpp"
#include "core/base/result.hpp"
#include "core/orchestrator/modes.hpp"
#include "core/orchestrator/slot_scan.hpp"
#include "core/store/draft.hpp"

namespace skep::orchestrator {

// Reconciles a service's tasks with one version of its spec, and records whether a job has failed.
// A removed service loses all its tasks. The reconciler first reads every slot and, in a global
// mode, every node. After that it rereads only the slots that have changed.
class Reconciler {
 public:
  // Call when a task of the slot is added or removed, has ended, or gets another desired state.
  void slot_changed(model::Slot slot) { scan_.slot_changed(slot); }
  // Creates and stops tasks in `draft` until the service has the slots that its spec asks for.
  // Returns false if `budget` ran out before that; call it again to continue.
  bool advance(store::Draft& draft, model::ServiceId id, model::WallTime now, model::IdSource& ids,
               store::Budget& budget);

 private:
  SlotScan scan_;
  Census census_;
  std::optional<model::NodeId> next_node_ = model::NodeId();  // nullopt: all nodes were read
};

// Reconciles only one node's slot. Requires: the service exists and has a global mode.
void reconcile_node(store::Draft& draft, model::ServiceId id, model::NodeId node,
                    model::WallTime now, model::IdSource& ids);

// Tells the task to stop, and marks it to be deleted from the store afterwards. If the task can't
// be running, deletes it immediately.
void remove_task(store::Draft& draft, const model::Task& task);

}  // namespace skep::orchestrator
