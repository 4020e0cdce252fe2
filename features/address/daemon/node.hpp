// A node's part: it obeys the leader's orders, and keeps the companion running that announces its addresses.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/handler/context.hpp"
#include "features/address/rules/orders.hpp"

namespace skep::address {

inline constexpr char kOrderPath[] = "/skep/v1/address-order";

// Has `node` obey. Errors: those of api::fetch_from_node().
boost::asio::awaitable<Result<Refusals>> send_order(api::Context& context, model::NodeId node,
                                                    Order order);
// The route on which it does so.
api::Answer obey_order(api::Context& context, const api::Request& request, api::Exchange& exchange);

// Runs for as long as the API does.
boost::asio::awaitable<void> keep_companion(api::Context& context);

}  // namespace skep::address
