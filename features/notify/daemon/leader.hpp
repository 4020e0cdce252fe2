// What the leader does for notifications. Runs on the event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/handler/context.hpp"
#include "daemon/base/async/coroutine_group.hpp"

namespace skep::notify {

// Applies `edit` to the cluster's notifications, and stores the result if it differs. If another writer
// was faster, does that again. Errors: those of `edit` and of the write.
boost::asio::awaitable<Status> change_state(api::Context& context,
                                            std::function<Status(model::Notifications&)> edit);

// Starts to look at the status and to send notices, whenever this node leads a cluster with receivers.
// Otherwise they cost nothing.
void start_leader_work(api::Context& context, async::CoroutineGroup& group);

}  // namespace skep::notify
