// How an operation has its volumes to itself: the tasks that use them are known, and can be stopped. For
// core/data alone; others include operations.hpp. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/orchestrator/restart.hpp"

namespace skep::data {

// The tasks that mount one of the operation's volumes and haven't ended, including those being stopped.
std::vector<store::Row<model::Task>> tasks_under(const store::View& view,
                                                 const model::Operation& operation);
// Stops those tasks, and gives each a successor.
void replace_users(store::Draft& draft, const model::Operation& operation,
                   orchestrator::RestartCause cause, model::IdSource& ids, model::WallTime now);

}  // namespace skep::data
