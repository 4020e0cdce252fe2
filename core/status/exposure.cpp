// Each problem has a topic of its own, so that a notification doesn't take it for a part of another.
// SPDX-License-Identifier: Apache-2.0
#include "core/status/exposure.hpp"

#include <fmt/core.h>

#include "core/rules/docker_paths.hpp"
#include "core/rules/metrics_token.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/public_addresses.hpp"

namespace skep::status {
namespace {

Problem socket_problem(Subject subject, std::string what, std::string why) {
  return {.subject = std::move(subject),
          .what = std::move(what),
          .why = std::move(why),
          .topic = "socket"};
}

void check_socket_refusals(const store::View& view, const Facts& facts,
                           std::vector<Problem>& problems) {
  constexpr char kCure[] = "remove `:ro` from that mount if it may have an administrator's rights";
  std::set<std::string> named;
  for (const auto& [id, health] : facts.node_health) {
    const store::Row<model::Node> node = view.node(id);
    for (const auto& [name, request] : health.socket_refusals) {
      const std::string what = " was refused " + request + " by its read-only docker.sock";
      if (name.starts_with('/') && node) {
        problems.push_back(socket_problem(
            {"node", id.str(), node->shown_name()},
            "the container " + name.substr(1) + " on " + node->shown_name() + what, kCure));
      } else if (const auto service = view.service_by_name(name);
                 service && model::binds_socket_read_only(view.spec_of(*service)->task) &&
                 named.insert(name).second) {
        problems.push_back(socket_problem(
            {"service", service->id.str(), name}, name + what,
            std::string(kCure) + ", or add the label skep.api=read if it works without"));
      }
    }
  }
}

void check_unconfined_sockets(const store::View& view, std::vector<Problem>& problems) {
  if (view.cluster()->feature_level < model::FeatureLevel::safe_defaults) return;
  view.each_service([&](const store::Row<model::Service>& service) {
    const model::TaskSpec& task = view.spec_of(*service)->task;
    if (task.confined || !model::binds_socket_read_only(task)) return;
    problems.push_back(socket_problem(
        {"service", service->id.str(), service->name},
        service->name + " can still write through its read-only docker.sock",
        fmt::format("its next tasks can only read; remove `:ro` if it must write, or else run "
                    "`skep service update --force {}`",
                    service->name)));
  });
}

void check_public_addresses(const store::View& view, std::vector<Problem>& problems) {
  if (view.cluster()->spec.encrypt_networks.has_value() || view.totals().nodes < 2) return;
  const auto node = view.first<model::Node>([](const model::Node& one) {
    return !one.has_left() && model::is_public(model::tunnel_address(one));
  });
  if (!node) return;
  problems.push_back({.check = Check::networks,
                      .what = fmt::format("tasks' traffic to {} isn't encrypted, and {} is public",
                                          node->shown_name(), model::tunnel_address(*node).str()),
                      .why = model::kClearTextCure,
                      .topic = "encryption"});
}

void check_metrics_token(const store::View& view, std::vector<Problem>& problems) {
  if (view.cluster()->spec.metrics_port.value_or(0) == 0 ||
      view.by_name<model::Secret>(model::kMetricsSecret))
    return;
  problems.push_back({.check = Check::nodes,
                      .what = "the port for metrics admits nobody",
                      .why = model::kMetricsTokenCure,
                      .topic = "metrics"});
}

}  // namespace

void check_exposure(const store::View& view, const Facts& facts, std::vector<Problem>& problems) {
  if (!view.cluster()) return;
  check_socket_refusals(view, facts, problems);
  check_unconfined_sockets(view, problems);
  check_public_addresses(view, problems);
  check_metrics_token(view, problems);
}

}  // namespace skep::status
