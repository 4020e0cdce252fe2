// Replicated services: as many slots as the spec wants, each with one task that should run.
//
// A *slot* is the identity (service, number); it outlives its tasks. A slot is present while one of
// its tasks is wanted, or if its newest task terminated and the policy allows no restart. Missing
// slots are filled from the lowest free number. Excess slots are removed from the fullest nodes
// first, so the rest stay spread out. Tasks never move back to a returning node.
//
// The rules: docs/semantics.md#slots
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/id_source.hpp"
#include "core/model/result.hpp"
#include "core/store/draft.hpp"

namespace skep::orchestrator {

// Reconciles a service's tasks with its spec. A removed service loses all its tasks.
void reconcile(store::Draft& draft, model::ServiceId id, model::WallTime now, model::IdSource& ids);

// Marks the task for removal, including its row. Deletes the row immediately if the task can't be
// running.
void remove_task(store::Draft& draft, const model::Task& task);

}  // namespace skep::orchestrator
