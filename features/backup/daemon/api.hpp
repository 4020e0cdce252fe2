// The handlers of the routes that feature.cpp lists, and the schedule. All run on the event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/handler/context.hpp"
#include "features/backup/messages.hpp"

namespace skep::backup {

namespace asio = boost::asio;

// The stored state. Errors: unavailable if this node is no manager.
Result<model::Backups> stored_backups(const api::Context& context);
// Stores `backups`. Errors: conflict if their revision isn't the stored one; those of any write.
asio::awaitable<Status> store_backups(api::Context& context, model::Backups backups);

// jobs.cpp
api::Answer post_job(api::Context& context, const api::Request& request, api::Exchange& exchange);
api::Answer post_stack_backup(api::Context& context, const api::Request& request,
                              api::Exchange& exchange);
// Starts the scheduled backups that are this manager's to make. Runs until it is cancelled.
asio::awaitable<void> follow_schedule(api::Context& context);

// plans.cpp
api::Answer get_plan(api::Context& context, const api::Request& request, api::Exchange& exchange);
api::Answer post_merge(api::Context& context, const api::Request& request, api::Exchange& exchange);

// capture.cpp
api::Answer post_capture(api::Context& context, const api::Request& request,
                         api::Exchange& exchange);
api::Answer get_room(api::Context& context, const api::Request& request, api::Exchange& exchange);

}  // namespace skep::backup
