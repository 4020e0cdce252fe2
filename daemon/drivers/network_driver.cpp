// Checks a network driver's capabilities before sending it a request that needs one. A driver
// ignores fields that it doesn't know, so the feature would otherwise be silently missing.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/network_driver.hpp"

#include <utility>

#include "daemon/drivers/plugin.hpp"

namespace skep::drivers {

namespace asio = boost::asio;

asio::awaitable<Status> NetworkDriver::need(bool NetworkCapabilities::*capability,
                                            const char* feature) {
  SKEP_CO_TRY_ASSIGN(const NetworkCapabilities has, co_await capabilities());
  if (has.*capability) co_return Status();
  co_return fail(ErrorKind::unimplemented,
                 std::string("this node's network driver doesn't support ") + feature);
}

std::string NetworkDriver::identity() const {
  return plugin() ? plugin()->name() + "/" + plugin()->identity().id : "";
}

void NetworkDriver::add_to(RestorePlan& plan, const std::string& id, const std::string& handle,
                           const std::string& maker) const {
  plan.ids.value().push_back(id);
  // A handle is a driver's private JSON about an object, so give it back only to the driver that
  // made it, `maker`.
  if (!handle.empty() && maker == identity()) plan.objects.push_back({id, handle});
}

asio::awaitable<Result<CreatedNetwork>> NetworkDriver::create(CreateNetwork request) {
  if (plugin() && !plugin()->facts().known) SKEP_CO_TRY(co_await capabilities());
  SKEP_CO_TRY(check_options(request.options));
  if (!request.more_subnets.empty())
    SKEP_CO_TRY(co_await need(&NetworkCapabilities::several_subnets, "several subnets"));
  if (request.encryption)
    SKEP_CO_TRY(co_await need(&NetworkCapabilities::encryption, "encryption"));
  if (request.internal)
    SKEP_CO_TRY(co_await need(&NetworkCapabilities::separation,
                              request.driver == "bridge" ? "user-defined bridges" : "--internal"));
  co_return co_await NetworkClient::create(std::move(request));
}

asio::awaitable<Result<std::string>> NetworkDriver::join(JoinEndpoint request) {
  if (request.confined)
    SKEP_CO_TRY(co_await need(&NetworkCapabilities::confinement, "internal networks"));
  if (request.sealed)
    SKEP_CO_TRY(co_await need(&NetworkCapabilities::separation, "containers off its bridge"));
  co_return co_await NetworkClient::join(std::move(request));
}

asio::awaitable<Result<NodeKey>> NetworkDriver::key(std::string name) {
  const Status able = co_await need(&NetworkCapabilities::encryption, "encryption");
  if (!able && able.error().kind != ErrorKind::unimplemented) co_return fail(able.error());
  if (!able) co_return NodeKey{"", able.error().message};
  co_return co_await NetworkClient::key(std::move(name));
}

}  // namespace skep::drivers
