// Gives a service the slots that its mode asks for (modes.hpp), by creating and stopping tasks.
//
// It doesn't replace outdated tasks; the rolling update does. A job has no rolling update: a new
// run removes the tasks of the one before and begins with vacant slots. Tasks never move back to a
// returning node.
//
// The rules: docs/semantics.md#slots, docs/semantics.md#jobs
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/id_source.hpp"
#include "core/model/result.hpp"
#include "core/store/draft.hpp"

namespace skep::orchestrator {

// Reconciles a service's tasks with its spec, and records whether a job has failed. A removed
// service loses all its tasks. Linear in the service's tasks and, in a global mode, in the nodes.
void reconcile(store::Draft& draft, model::ServiceId id, model::WallTime now, model::IdSource& ids);

// Reconciles only one node's slot. Requires: the service exists and has a global mode.
void reconcile_node(store::Draft& draft, model::ServiceId id, model::NodeId node,
                    model::WallTime now, model::IdSource& ids);

// Marks the task for removal, including its row. Deletes the row immediately if the task can't be
// running.
void remove_task(store::Draft& draft, const model::Task& task);

}  // namespace skep::orchestrator
