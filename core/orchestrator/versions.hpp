// Chooses which version of its service's spec a new task gets. Usually that is the current one.
//
// There are two exceptions. While the service waits for a dependency, no slot may start the current
// version. While it has canaries, only the canary slots may. All other slots keep an old version,
// through restarts, drains and scaling. Pure; any thread.
//
// The rules: docs/reference/semantics.md#dependencies, docs/reference/semantics.md#canaries
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>

#include "core/store/view.hpp"

namespace skep::orchestrator {

// Returns the spec version for a new task in `slot`. `before` is the task that it replaces, or
// null. Returns nullopt if no task may start there yet, as while the service awaits a dependency.
std::optional<uint64_t> version_for(const store::View& view, const model::Service& service,
                                    model::Slot slot, const model::Task* before);

// Whether the task can't be scheduled yet, because its service is waiting for the services that it
// depends on.
bool is_blocked(const model::Service& service, const model::Task& task);

// Whether the task runs the trial spec of a canary update, which changes only a few replicas until
// the user runs `skep service promote`. Any spec version counts that is newer than the one that
// aborting the update would restore.
bool is_canary(const model::Service& service, const model::Task& task);

// Whether a task that has no node yet may be switched to the service's current spec version.
bool may_adopt_spec(const model::Service& service, const model::Task& task);

}  // namespace skep::orchestrator
