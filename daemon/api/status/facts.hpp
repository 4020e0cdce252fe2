// Asks the nodes for what the status needs, and the store doesn't have. watch.cpp defines it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/status/status.hpp"
#include "daemon/api/handler/context.hpp"

namespace skep::api {

// Returns the nodes' health and the lost images, within about 20 s. `role` is that of the user who asks,
// which decides how many connections it may use. Errors: those of need_store(). Runs on the event loop,
// and must not be cancelled.
asio::awaitable<Result<status::Facts>> gather_facts(Context& context, Role role);

// Fails with `conflict` if one of these specs newly needs a port that every ready node's firewall closes.
// Takes up to 20 s. Runs on the event loop, and must not be cancelled.
asio::awaitable<Status> refuse_closed_ports(Context& context,
                                            std::vector<model::ServiceSpec> specs);

}  // namespace skep::api
