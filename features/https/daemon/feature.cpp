// What HTTPS adds to skepd: its routes and metrics, the orders of certificates, and the proxy's image.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/feature.hpp"

#include "daemon/api/metrics/exposition.hpp"
#include "daemon/features.hpp"
#include "features/https/daemon/api.hpp"
#include "features/https/daemon/leader_calls.hpp"
#include "features/https/daemon/site_certificates.hpp"
#include "features/https/rules/names.hpp"
#include "features/https/rules/proxy.hpp"

namespace skep::https {
namespace {

void add_https_metrics(api::Exposition& out, const store::View& store) {
  for (const NameState& one : name_states(store, base::wall_now())) {
    if (one.routes.empty()) continue;
    // Labels: name
    out.add(
        api::MetricLabels().with("name", one.name),
        {{"skep_https_certificate_expiry_timestamp_seconds", one.expires_at.unix_ns / 1'000'000'000,
          "When the name's certificate expires; 0 if it has none."},
         {"skep_https_problem", !one.problem.empty(),
          "1 if `skep https ls` shows a problem for the name."}});
  }
}

std::unique_ptr<ManagerWork> start_orders(const ManagerParts& parts) {
  return std::make_unique<SiteCertificates>(parts);
}

constexpr ShippedImage kImages[] = {{kShippedProxyImage, "proxy-image.tar.gz"}};

}  // namespace

constinit const DaemonFeature kDaemon = {
    .rules = &kRules,
    .routes = &kApiRoutes,
    .add_metrics = &add_https_metrics,
    .start_on_manager = &start_orders,
    .start_with_api = &start_leader_calls,
    .images = kImages,
};

}  // namespace skep::https
