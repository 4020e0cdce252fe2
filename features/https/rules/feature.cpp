// What HTTPS adds to the core: its label, the proxy, a check of the status, and its part of a restore.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/feature.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "core/rules/features.hpp"
#include "core/status/status.hpp"
#include "features/https/rules/names.hpp"
#include "features/https/rules/proxy.hpp"
#include "features/https/rules/requests.hpp"

namespace skep::https {
namespace {

std::set<uint16_t> site_ports(const model::Labels& labels) {
  std::set<uint16_t> ports;
  for (const HttpsRoute& route : routes_in(labels)) ports.insert(route.port);
  return ports;
}

// Lists the names whose certificates end first. Empty if no service has a name.
std::string assess_names(const store::View& view, model::WallTime now,
                         std::vector<status::Problem>& problems) {
  constexpr size_t kNamesShownMax = 5;
  std::vector<NameState> names = name_states(view, now);
  std::ranges::stable_sort(names, {}, &NameState::expires_at);
  std::string text;
  size_t count = 0;
  for (const NameState& one : names) {
    if (one.routes.empty()) continue;
    const std::string day = model::split(model::time_text(one.expires_at), 'T')[0];
    if (++count <= kNamesShownMax)
      model::append_item(text, ", ", one.name + (one.expires_at ? " until " + day : " pending"));
    const bool expired = one.state == "expired";
    if (one.problem.empty() && !expired) continue;
    const model::Service& service = *one.routes.back().service;
    const std::string what = expired          ? " has an expired certificate"
                             : one.expires_at ? " needs attention"
                                              : " has no certificate";
    problems.push_back({.level = expired ? status::Level::critical : status::Level::warning,
                        .subject = {"service", service.id.str(), service.name},
                        .what = one.name + what,
                        .why = one.problem});
  }
  return count > kNamesShownMax ? fmt::format("{} and {} more", text, count - kNamesShownMax)
                                : text;
}

// The private CA's certificates aren't copied, because it signs new ones at once.
std::vector<model::FeatureRequest> restore_requests(const model::RestoreContext& context) {
  std::vector<model::FeatureRequest> requests;
  context.saved.each<model::Certificate>([&](const store::Row<model::Certificate>& one) {
    const store::Row<model::Secret> secret = context.saved.get(one->secret);
    const auto present = certificate_for(context.view, one->hosts.front());
    if (!secret || (present && present->secret) || one->issuer == model::kPrivateIssuer ||
        one->not_after <= context.now)
      return;
    requests.push_back(request_for({.kind = model::HttpsChange::Kind::store,
                                    .hosts = one->hosts,
                                    .issuer = one->issuer,
                                    .not_before = one->not_before,
                                    .not_after = one->not_after,
                                    .pem = secret->spec.data}));
  });
  const model::Cluster &old = *context.saved.cluster(), &own = *context.view.cluster();
  if (old.https_keys.thumbprint.empty() || old.https_keys == own.https_keys) return requests;
  if (!own.https_keys.thumbprint.empty()) {
    context.note("this cluster keeps its own HTTPS settings and private CA");
    return requests;
  }
  model::HttpsChange setup{.settings = old.https, .keys = old.https_keys};
  for (std::string& constraint : setup.settings.entry_nodes)
    context.rewrite_constraint(std::string(kProxyService), constraint);
  requests.push_back(request_for(setup));
  return requests;
}

constexpr model::FeatureLabel kLabels[] = {{
    .name = kHttpsLabel,
    .needs = model::Role::deploy,
    .validate = &validate_label,
    .required_ports = &site_ports,
    .drain_time = std::chrono::seconds(2),  // the proxy reuses a connection for half of it
}};

}  // namespace

constinit const model::FeatureRules kRules = {
    .name = "https",
    .labels = kLabels,
    .admit_service = &check_routes,
    .make_module = &make_proxy_module,
    .apply = &apply_request,
    .assess = &assess_names,
    .restore = &restore_requests,
};

}  // namespace skep::https
