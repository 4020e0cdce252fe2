// Removing something that no longer exists succeeds.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/endpoint_steps.hpp"

#include <utility>

namespace skep::agent {

boost::asio::awaitable<Result<StoredEndpoint>> create_endpoint(drivers::NetworkDriver& driver,
                                                               StoredEndpoint endpoint) {
  const drivers::EndpointRequest request{endpoint.network, endpoint.endpoint, endpoint.address,
                                         endpoint.mac};
  SKEP_CO_TRY_ASSIGN(const drivers::CreatedEndpoint made, co_await driver.endpoint_create(request));
  endpoint.handle = made.handle;
  endpoint.address = made.address;
  endpoint.mac = made.mac;
  endpoint.gateway = made.gateway;
  co_return endpoint;
}

boost::asio::awaitable<Status> remove_endpoint(drivers::NetworkDriver& driver,
                                               StoredEndpoint endpoint, std::string netns) {
  const Status left = co_await driver.leave(endpoint.network, endpoint.endpoint, std::move(netns));
  if (!left && left.error().kind != ErrorKind::not_found) co_return left;
  const Status removed = co_await driver.endpoint_remove(endpoint.network, endpoint.endpoint);
  if (!removed && removed.error().kind != ErrorKind::not_found) co_return removed;
  co_return Status();
}

}  // namespace skep::agent
