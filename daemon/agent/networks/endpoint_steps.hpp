// Endpoint lifecycle steps shared by the bridge and the overlays.
//
// Both are idempotent, return the driver's errors and run on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "daemon/agent/agent_db.hpp"
#include "daemon/drivers/network_driver.hpp"

namespace skep::agent {

// Requests the endpoint's address and MAC, if set. Returns the endpoint with the driver's response
// filled in.
boost::asio::awaitable<Result<StoredEndpoint>> create_endpoint(drivers::NetworkDriver& driver,
                                                               StoredEndpoint endpoint);

// Takes the interface out of `netns` (a path; may be empty) and frees the endpoint.
boost::asio::awaitable<Status> remove_endpoint(drivers::NetworkDriver& driver,
                                               StoredEndpoint endpoint, std::string netns);

}  // namespace skep::agent
