// Starts the runs of scheduled jobs, and keeps changes of their specs from starting one.
//
// A job's run is known by the spec version that began it. So each run gets a copy of the spec under
// a new version, which the store drops together with the run's last task. Pure; any thread.
//
// The rules: docs/reference/semantics.md#scheduled-jobs
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/store/draft.hpp"

namespace skep::requests {

// Stores `service` with a new run, which replaces one that is still going. Requires: it is a job.
void start_run(store::Draft& draft, model::Service service);

// What run_job() does if the last run is still going.
enum class IfRunning : uint8_t { refuse, replace };

// Runs a scheduled job now. Its next scheduled time stays. Errors: not_found; invalid (it has no
// schedule); conflict (it is running).
Status run_job(store::Draft& draft, model::ServiceId id, IfRunning if_running);

// Prepares a job's row for the new `spec`, which keeps, changes, adds or removes a schedule. Starts
// no run, and ends none. Requires: `view` has the job's present spec.
void change_schedule(const store::View& view, model::Service& service,
                     const model::ServiceSpec& spec);

}  // namespace skep::requests
