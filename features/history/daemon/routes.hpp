// The history's handlers, and the work that keeps the managers' timelines alike.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/handler/context.hpp"

namespace skep::history {

// charts.cpp
api::Answer sum_charts(api::Context& context, const api::Request& request, api::Exchange&);
api::Answer own_charts(api::Context& context, const api::Request& request, api::Exchange&);

// peers.cpp
api::Answer own_timeline(api::Context& context, const api::Request& request, api::Exchange&);
boost::asio::awaitable<void> copy_from_peers(api::Context& context);

}  // namespace skep::history
