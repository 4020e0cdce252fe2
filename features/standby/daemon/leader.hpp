// Runs the jobs of rules/jobs.hpp. All of it is on a manager's event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/handler/context.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "features/standby/rules/jobs.hpp"

namespace skep::standby {

// Begins the job, carries out its actions, and ends it. Errors: conflict if another job has begun first
// or meanwhile; precondition if an action has failed; those of a write.
boost::asio::awaitable<Status> run_job(api::Context& context, Job job);

// Starts the due jobs whenever this node leads.
void start_leader_work(api::Context& context, async::CoroutineGroup& group);

}  // namespace skep::standby
