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

}  // namespace skep::api
