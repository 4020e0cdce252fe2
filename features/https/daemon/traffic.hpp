// Gathers the proxies' counters, and stores which sites fail (rules/visitors.hpp).
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/handler/context.hpp"

namespace skep::https {

// GET /skep/v1/https/traffic?address=A&path=P, on any node: the report of the proxy at this address of its bridge.
api::Answer read_traffic(api::Context& context, const api::Request& request,
                         api::Exchange& exchange);

// Does the leader's part whenever this node leads. Runs until it is cancelled.
boost::asio::awaitable<void> follow_visitors(api::Context& context);

}  // namespace skep::https
