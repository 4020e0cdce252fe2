// What only a node knows about its health: its drivers, disks and networks.
//
// These change too often for the store, so a manager asks for them, and only when they are wanted.
// Both functions run on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/status/status.hpp"
#include "daemon/api/context.hpp"

namespace skep::api {

// The handler of GET /skep/v1/status/node.
asio::awaitable<Result<Response>> own_vitals(Context& context, const Request&, Exchange&);

using NodeVitals = std::map<model::NodeId, status::Vitals>;

// Asks the nodes that are ready, for 20 s at most. In a large cluster it asks only the managers, and
// without a leader none. Errors: those of need_store(). Requires: it isn't cancelled.
// A `role` above read can use the tunnels that are kept back from readers.
asio::awaitable<Result<NodeVitals>> gather_vitals(Context& context, Role role);

}  // namespace skep::api
