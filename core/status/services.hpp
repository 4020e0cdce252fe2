// How many tasks a service runs, and why it doesn't run the others.
//
// The reason is rarely on the task that is wanted: that one waits out a restart delay, and its
// predecessor has the error. So each slot is read with its history. Both functions walk the service's
// tasks. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/status/status.hpp"

namespace skep::status {

// Counts by Docker's rules.
TaskCounts count_tasks(const store::View& view, const model::Service& service);

// At most one problem of its tasks, and one of its update. `counts` are the service's.
std::vector<Problem> problems_of(const store::View& view, const model::Service& service,
                                 const TaskCounts& counts, model::WallTime now);

}  // namespace skep::status
