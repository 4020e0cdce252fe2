// The leader's part: it runs the rounds of rules/orders.hpp, one at a time for each fence.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/handler/context.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "features/fence/rules/orders.hpp"

namespace skep::fence {

// Errors: the node's; those of api::fetch_from_node(); deadline.
boost::asio::awaitable<Result<Report>> send_order(api::Context& context, Order order);

// Runs for as long as the API does.
boost::asio::awaitable<void> run_rounds(api::Context& context, async::CoroutineGroup& group);

}  // namespace skep::fence
