// Waits until every node sends connections to a stack's new tasks and ports. The managers know that a task runs a
// moment before the other nodes do.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/handler/context.hpp"

namespace skep::api {

// Returns a warning for each node that is up, but hasn't confirmed it within a few seconds.
asio::awaitable<std::vector<std::string>> await_reach(Context& context, std::string stack);

// GET /skep/v1/net/reach?backends=NETWORK:TASK,..&ports=N,.. answers once this node leads to all of them.
Answer confirm_reach(Context& context, const Request& request, Exchange& exchange);

}  // namespace skep::api
