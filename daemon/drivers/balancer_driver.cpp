// The documents of skep/lb.h. Every call takes its scope as the key.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/balancer_driver.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "daemon/drivers/numbered_call.hpp"
#include "sdk/os/json.hpp"
#include "skep/lb.h"

#define BALANCER_CALL(field) SKEP_OPERATION(SKEP_LB_1, skep_lb_1, field)

namespace skep::drivers {
namespace {

namespace asio = boost::asio;

json ports_document(const std::vector<BalancedService::Port>& ports) {
  json list = json::array();
  for (const BalancedService::Port& port : ports) {
    list.push_back(
        {{"protocol", port.protocol}, {"published", port.published}, {"target", port.target}});
    if (!port.address.empty()) list.back()["address"] = port.address;
    if (!port.except.empty()) list.back()["except"] = port.except;
  }
  return list;
}

json service_document(const BalancedService& service) {
  json backends = json::array();
  for (const BalancedService::Backend& backend : service.backends) {
    backends.push_back({{"task", backend.task},
                        {"address", backend.address},
                        {"mac", backend.mac},
                        {"node_address", backend.node_address}});
    if (backend.draining) backends.back()["state"] = "draining";
    if (!backend.targets.empty()) backends.back()["targets"] = ports_document(backend.targets);
  }
  json document = {{"service", service.service},
                   {"vips", service.vips},
                   {"ports", ports_document(service.ports)},
                   {"backends", std::move(backends)}};
  if (!service.closed_ports.empty())
    document["closed_ports"] = ports_document(service.closed_ports);
  if (!service.allow.empty()) document["allow"] = service.allow;
  return document;
}

BalancerStats balancer_stats_in(const json& reply) {
  BalancerStats stats;
  for (const json& one : reply.value("services", json::array())) {
    if (!one.contains("connections")) continue;
    stats.connections[one.at("service").get<std::string>()] = one.at("connections").get<int64_t>();
  }
  for (const json& one : reply.value("tables", json::array())) {
    FlowTable table{one.at("name").get<std::string>(), one.at("used").get<int64_t>()};
    if (one.contains("capacity")) table.capacity = one.at("capacity").get<int64_t>();
    if (one.contains("evicted")) table.evicted = one.at("evicted").get<int64_t>();
    stats.tables.push_back(std::move(table));
  }
  return stats;
}

asio::awaitable<Result<bool>> ask_balancer_capability(Plugin& plugin, bool (*read)(const json&)) {
  const host::Operation& operation = SKEP_OPERATION(SKEP_BASE_1, skep_base_1, capabilities);
  CallOptions options;
  options.deadline_ms = operation.deadline_ms;
  return ask<bool>(plugin, operation, {}, "{}", std::move(options), read);
}

template <class T>
asio::awaitable<Result<T>> ask_about_scope(Plugin& plugin, const host::Operation& operation,
                                           const std::string& scope, T (*read)(const json&)) {
  CallOptions options;
  options.deadline_ms = operation.deadline_ms;
  return ask<T>(plugin, operation, scope, to_text({{"scope", scope}}), std::move(options), read);
}

bool has_allow_lists(const json& capabilities) {
  return capabilities.value("allow_lists", false);
}

std::vector<std::string> balancer_drift_in(const json& reply) {
  return reply.at("drift").get<std::vector<std::string>>();
}

bool has_address(const BalancedService& service) {
  return std::ranges::any_of(service.ports, [](const auto& port) { return !port.address.empty(); });
}

asio::awaitable<Status> call_with_scope(Plugin& plugin, const host::Operation& operation,
                                        const std::string& scope, json request) {
  request["scope"] = scope;
  CallOptions options;
  options.deadline_ms = operation.deadline_ms;
  return call_for_status(plugin, operation, scope, to_text(request), std::move(options));
}

}  // namespace

asio::awaitable<Status> BalancerDriver::endpoint_attach(BalancerEndpoint endpoint) {
  json request = {{"endpoint", endpoint.endpoint},
                  {"interface", endpoint.interface},
                  {"addresses", json::array({endpoint.address})}};
  if (!endpoint.netns.empty()) request["netns"] = endpoint.netns;
  if (!endpoint.mac.empty()) request["mac"] = endpoint.mac;
  if (!endpoint.task.empty()) request["task"] = endpoint.task;
  return call_with_scope(*plugin_, BALANCER_CALL(endpoint_attach), endpoint.scope,
                         std::move(request));
}

asio::awaitable<Status> BalancerDriver::endpoint_detach(std::string scope, std::string endpoint) {
  return call_with_scope(*plugin_, BALANCER_CALL(endpoint_detach), scope, {{"endpoint", endpoint}});
}

asio::awaitable<Result<int64_t>> BalancerDriver::apply(std::string scope,
                                                       NumberedChange<BalancedService> change) {
  if (std::ranges::any_of(change.upsert, has_address)) {
    SKEP_CO_TRY_ASSIGN(const bool honoured, co_await has_port_addresses());
    if (!honoured) co_return fail(ErrorKind::unimplemented, kNoPortAddresses);
  }
  if (scope == kIngressScope) SKEP_CO_TRY(co_await close_unchecked_ports(change));
  auto applying = apply_documents(*plugin_, BALANCER_CALL(apply), {"scope", std::move(scope)},
                                  as_documents(std::move(change), &service_document));
  co_return co_await std::move(applying);
}

asio::awaitable<Status> BalancerDriver::close_unchecked_ports(
    NumberedChange<BalancedService>& change) {
  const auto is_limited = [](const BalancedService& service) { return !service.allow.empty(); };
  bool can_check = true;
  if (std::ranges::any_of(change.upsert, is_limited)) {
    SKEP_CO_TRY_ASSIGN(can_check, co_await ask_balancer_capability(*plugin_, &has_allow_lists));
  }
  if (change.base_generation == 0) kept_closed_.clear();
  for (const std::string& id : change.remove) kept_closed_.erase(id);
  for (BalancedService& service : change.upsert) {
    kept_closed_.erase(service.service);
    if (can_check || !is_limited(service)) continue;
    for (BalancedService::Port& port : service.ports) {
      kept_closed_.emplace(service.service, std::to_string(port.published) + "/" + port.protocol);
      service.closed_ports.push_back(std::move(port));
    }
    service.ports.clear();
    service.allow.clear();
  }
  co_return Status();
}

asio::awaitable<Result<bool>> BalancerDriver::has_port_addresses() {
  return ask_balancer_capability(
      *plugin_, [](const json& reply) { return reply.value("port_addresses", false); });
}

asio::awaitable<Status> BalancerDriver::cut(std::string scope, std::string task) {
  return call_with_scope(*plugin_, BALANCER_CALL(cut), scope, {{"task", task}});
}

asio::awaitable<Status> BalancerDriver::release(std::string scope) {
  return call_with_scope(*plugin_, BALANCER_CALL(release), scope, json::object());
}

asio::awaitable<Result<std::vector<std::string>>> BalancerDriver::check(std::string scope) {
  auto checking = ask_about_scope(*plugin_, BALANCER_CALL(check), scope, &balancer_drift_in);
  SKEP_CO_TRY_ASSIGN(std::vector<std::string> drift, co_await std::move(checking));
  if (scope != kIngressScope) co_return drift;
  for (const auto& closed : kept_closed_) {
    drift.push_back("port " + closed.second +
                    " stays closed: this node's balancer can't enforce skep.publish.allow");
  }
  co_return drift;
}

asio::awaitable<Result<BalancerStats>> BalancerDriver::stats(std::string scope) {
  return ask_about_scope(*plugin_, BALANCER_CALL(stats), scope, &balancer_stats_in);
}

asio::awaitable<Status> BalancerDriver::fabric_set(std::string scope, std::string fabric) {
  json request;
  request["fabric"] = parse_json(fabric);
  const Status set =
      co_await call_with_scope(*plugin_, BALANCER_CALL(fabric_set), scope, std::move(request));
  if (!set && set.error().kind == ErrorKind::unimplemented) co_return Status();
  co_return set;
}

asio::awaitable<Status> BalancerDriver::restore_from(RestoreSource source) {
  return plugin_->restore_from(std::move(source));
}

void BalancerDriver::forget_source() {
  plugin_->forget_source();
}

asio::awaitable<Status> BalancerDriver::restore_done(std::vector<std::string> ids) {
  return end_restore(*plugin_, std::move(ids));
}

}  // namespace skep::drivers
