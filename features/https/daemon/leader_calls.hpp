// The leader's work for HTTPS that calls other nodes: it carries out the steps of orders by DNS-01
// (rules/dns_orders.hpp), and asks the proxies which sites keep failing. Runs on the daemon's loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/handler/context.hpp"
#include "daemon/base/async/coroutine_group.hpp"

namespace skep::https {

// DaemonFeature::start_with_api. The coroutines do nothing while this node doesn't lead.
void start_leader_calls(api::Context& context, async::CoroutineGroup& group);

}  // namespace skep::https
