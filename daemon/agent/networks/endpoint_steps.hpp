// The steps of an endpoint's life that are the same on the bridge and on an overlay.
//
// Both may be repeated, and give the driver's errors. On the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "daemon/agent/agent_db.hpp"
#include "daemon/drivers/network_driver.hpp"

namespace skep::agent {

// Asks for the endpoint's address and MAC, if it has them. Gives it with the driver's answer.
boost::asio::awaitable<Result<StoredEndpoint>> create_endpoint(drivers::NetworkDriver& driver,
                                                               StoredEndpoint endpoint);

// Takes the interface out of `netns` (a path; may be empty) and frees the endpoint.
boost::asio::awaitable<Status> remove_endpoint(drivers::NetworkDriver& driver,
                                               StoredEndpoint endpoint, std::string netns);

}  // namespace skep::agent
