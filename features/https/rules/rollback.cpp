// Each service first keeps its own rules. Then it adopts those that it would no longer inherit. Its ports come last.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/rules/rollback.hpp"

#include <algorithm>

#include "core/base/text.hpp"
#include "core/rules/allowed_clients.hpp"
#include "core/rules/networks.hpp"
#include "features/https/rules/side_doors.hpp"
#include "features/https/rules/site_rules.hpp"

namespace skep::https {
namespace {

using model::ServiceSpec;

// Gives `to` the value of `rule`, which is a rule of `from`, under the name `label`.
void copy_rule(const Rule& rule, const ServiceSpec& from, const std::string& label,
               ServiceSpec& to) {
  to.labels[label] = rule.value;
  const model::FileReference* secret =
      rule.kind_label() == kUsersLabel ? find_secret(from, rule.value) : nullptr;
  if (secret == nullptr) return;
  std::vector<model::FileReference>& secrets = to.task.container.secrets;
  const auto same = std::ranges::find(secrets, secret->target, &model::FileReference::target);
  (same == secrets.end() ? secrets.emplace_back() : *same) = *secret;
}

void keep_own_rules(const ServiceSpec& present, ServiceSpec& restored) {
  const std::vector<HttpsRoute> routes = routes_in(restored.labels),
                                present_routes = routes_in(present.labels);
  if (routes.empty() || present_routes.empty()) return;
  std::vector<Rule> kept = rules_in(present.labels);
  std::erase_if(kept, [&](const Rule& rule) {
    return !rule.protects() || std::ranges::none_of(routes, std::bind_front(&Rule::meets, rule));
  });
  for (const Rule& old : rules_in(restored.labels)) {
    // The narrower of two rules wins.
    const auto would_yield = [&](const Rule& rule) {
      return rule.kind == old.kind && is_below(old.path, rule.path) &&
             rule.covers(old.host.empty() ? rule.host : old.host, old.path) &&
             (old.path != rule.path || rule.host.empty());
    };
    if (old.is_about_access() && model::label_value(present.labels, old.label) != old.value &&
        std::ranges::any_of(present_routes, std::bind_front(&Rule::meets, old)) &&
        (!old.protects() || std::ranges::any_of(kept, would_yield)))
      restored.labels.erase(old.label);
  }
  for (const Rule& rule : kept) copy_rule(rule, present, rule.label, restored);
  // This label goes back for the ports, but not for the site.
  const std::string of_ports = model::label_value(present.labels, model::kAllowLabel);
  if (!of_ports.empty() && !present.labels.contains(std::string(kSiteAllowLabel)) &&
      (of_ports != model::label_value(restored.labels, model::kAllowLabel) ||
       restored.labels.contains(std::string(kSiteAllowLabel))))
    restored.labels[std::string(kSiteAllowLabel)] = of_ports;
}

bool serves_above(const ServiceSpec& spec, const HttpsRoute& route) {
  return std::ranges::any_of(routes_in(spec.labels), [&](const HttpsRoute& one) {
    return one.host == route.host && is_below(route.path, one.path);
  });
}

// Gives `heir` the rules of `outer` that hold for its `route`, unless it has its own.
void adopt_rules(const ServiceSpec& outer, const HttpsRoute& route, ServiceSpec& heir) {
  const std::vector<Rule> own = rules_in(heir.labels);
  for (const Rule& rule : rules_in(outer.labels)) {
    const std::string& path = rule.path.size() > route.path.size() ? rule.path : route.path;
    const auto overrides = [&](const Rule& one) {
      return one.kind == rule.kind && one.covers(route.host, path) &&
             (path == route.path || one.path == path);
    };
    if (rule.protects() && rule.meets(route) && std::ranges::none_of(own, overrides))
      copy_rule(rule, outer, std::string(rule.kind_label()) + "@" + route.host + path, heir);
  }
}

bool is_protected(ServiceSpec spec, const HttpsRoute& route, std::span<const ServiceSpec> all) {
  for (const ServiceSpec& outer : all) {
    if (outer.name != spec.name && serves_above(outer, route)) adopt_rules(outer, route, spec);
  }
  return std::ranges::any_of(rules_in(spec.labels), [&](const Rule& rule) {
    return rule.protects() && rule.meets(route);
  });
}

// Removes the published ports through which everybody would reach `target`.
void unpublish(ServiceSpec& spec, uint16_t target) {
  std::vector<model::PortConfig> on_host = spec.task.host_ports;
  const auto is_open = [&](const model::PortConfig& port) { return is_open_port(port, target); };
  std::erase_if(spec.endpoint->ports, [&](model::PortConfig port) {
    for (const model::PortConfig& bound : on_host) {
      if (port.mode == bound.mode && port.on_node() == bound.on_node())
        port.address = bound.address;
    }
    return is_open(port);
  });
  const bool changes_label = std::ranges::any_of(
      on_host, [&](const model::PortConfig& port) { return port.address && is_open(port); });
  std::erase_if(on_host, is_open);
  spec.task.host_ports = on_host;
  if (!changes_label) return;
  const std::string label(model::kAddressLabel);  // it may name only published ports
  spec.labels.erase(label);
  for (const model::PortConfig& port : on_host) {
    if (port.address)
      model::append_item(spec.labels[label], ",",
                         port.address.str() + ":" + model::port_text(port.on_node()));
  }
}

// `present` is null if the rollback brings the service back.
void keep_ports_shut(const ServiceSpec* present, ServiceSpec& spec,
                     std::span<const ServiceSpec> all) {
  for (const HttpsRoute& route : routes_in(spec.labels)) {
    if (!is_published_to_all(spec, route.port) || !is_protected(spec, route, all) ||
        (present && is_published_to_all(*present, route.port)))
      continue;
    const std::string clients =
        present ? model::label_value(present->labels, model::kAllowLabel) : "";
    if (clients.empty()) {
      unpublish(spec, route.port);
      continue;
    }
    spec.labels[std::string(model::kAllowLabel)] = clients;
    if (!spec.task.host_ports.empty())
      spec.task.allowed_clients = model::stored_allowed_clients(spec.labels);
  }
}

}  // namespace

void keep_protection(std::span<const ServiceSpec> present, std::span<ServiceSpec> restored) {
  for (const ServiceSpec& before : present) {
    const auto after = std::ranges::find(restored, before.name, &ServiceSpec::name);
    if (after != restored.end()) keep_own_rules(before, *after);
  }
  for (const ServiceSpec& outer : present) {
    const auto after = std::ranges::find(restored, outer.name, &ServiceSpec::name);
    if ((after != restored.end() && after->labels == outer.labels) ||
        std::ranges::none_of(rules_in(outer.labels), &Rule::protects))
      continue;
    for (ServiceSpec& heir : restored) {
      for (const HttpsRoute& route : routes_in(heir.labels)) {
        if (heir.name != outer.name && serves_above(outer, route) &&
            (after == restored.end() || !serves_above(*after, route)))
          adopt_rules(outer, route, heir);
      }
    }
  }
  for (ServiceSpec& spec : restored) {
    const auto before = std::ranges::find(present, spec.name, &ServiceSpec::name);
    keep_ports_shut(before == present.end() ? nullptr : &*before, spec, restored);
  }
}

}  // namespace skep::https
