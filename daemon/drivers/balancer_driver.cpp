// Calls a balancer driver. Rejects or adjusts requests that need a capability the driver lacks.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/balancer_driver.hpp"

#include <algorithm>
#include <utility>

namespace skep::drivers {
namespace {

namespace asio = boost::asio;

bool has_address(const LbService& service) {
  return std::ranges::any_of(service.ports, [](const auto& port) { return !port.address.empty(); });
}

}  // namespace

asio::awaitable<Status> BalancerDriver::endpoint_attach(BalancerEndpoint endpoint) {
  return BalancerClient::endpoint_attach({.scope = endpoint.scope,
                                          .endpoint = endpoint.endpoint,
                                          .netns = endpoint.netns,
                                          .addresses = {endpoint.address},
                                          .mac = endpoint.mac,
                                          .interface = endpoint.interface,
                                          .task = endpoint.task,
                                          .node_address = endpoint.node_address});
}

asio::awaitable<Result<int64_t>> BalancerDriver::apply(std::string scope,
                                                       NumberedChange<LbService> change) {
  if (std::ranges::any_of(change.upsert, has_address)) {
    SKEP_CO_TRY_ASSIGN(const bool honoured, co_await has_port_addresses());
    if (!honoured) co_return fail(ErrorKind::unimplemented, kNoPortAddresses);
  }
  if (scope == kIngressScope) SKEP_CO_TRY(co_await close_unchecked_ports(change));
  co_return co_await BalancerClient::apply(std::move(scope), std::move(change));
}

asio::awaitable<Status> BalancerDriver::close_unchecked_ports(NumberedChange<LbService>& change) {
  const auto is_limited = [](const LbService& service) { return !service.allow.empty(); };
  bool can_check = true;
  if (std::ranges::any_of(change.upsert, is_limited)) {
    SKEP_CO_TRY_ASSIGN(const BalancerCapabilities has, co_await capabilities());
    can_check = has.allow_lists;
  }
  if (change.base_generation == 0) kept_closed_.clear();
  for (const std::string& id : change.remove) kept_closed_.erase(id);
  for (LbService& service : change.upsert) {
    kept_closed_.erase(service.service);
    if (can_check || !is_limited(service)) continue;
    for (LbPort& port : service.ports) {
      kept_closed_.emplace(service.service, std::to_string(port.published) + "/" + port.protocol);
      service.closed_ports.push_back(std::move(port));
    }
    service.ports.clear();
    service.allow.clear();
  }
  co_return Status();
}

asio::awaitable<Result<bool>> BalancerDriver::has_port_addresses() {
  SKEP_CO_TRY_ASSIGN(const BalancerCapabilities has, co_await capabilities());
  co_return has.port_addresses;
}

asio::awaitable<Status> BalancerDriver::cut(std::string scope, std::string task) {
  SKEP_CO_TRY(co_await BalancerClient::cut(std::move(scope), std::move(task)));
  co_return Status();
}

asio::awaitable<Result<std::vector<std::string>>> BalancerDriver::check(std::string scope) {
  SKEP_CO_TRY_ASSIGN(std::vector<std::string> drift, co_await BalancerClient::check(scope));
  if (scope != kIngressScope) co_return drift;
  for (const auto& closed : kept_closed_) {
    drift.push_back("port " + closed.second +
                    " stays closed: this node's balancer can't enforce skep.publish.allow");
  }
  co_return drift;
}

asio::awaitable<Result<BalancerStats>> BalancerDriver::stats(std::string scope) {
  SKEP_CO_TRY_ASSIGN(LbStats reply, co_await BalancerClient::stats(std::move(scope)));
  BalancerStats all{std::move(reply.tables)};
  for (const LbServiceStats& one : reply.services) {
    if (one.connections) all.connections[one.service] = *one.connections;
  }
  co_return all;
}

asio::awaitable<Status> BalancerDriver::ingress_tunnel_set(std::string scope,
                                                           std::string ingress_tunnel) {
  const Status set =
      co_await BalancerClient::ingress_tunnel_set(std::move(scope), std::move(ingress_tunnel));
  if (!set && set.error().kind == ErrorKind::unimplemented) co_return Status();
  co_return set;
}

}  // namespace skep::drivers
