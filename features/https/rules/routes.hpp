// Which service answers which host name, and with which certificate.
//
// A host name belongs to one stack, and each path under it to one service. The services outside all
// stacks count as one stack. Only a service's current spec claims names.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>
#include <string>
#include <vector>

#include "core/base/result.hpp"
#include "core/store/view.hpp"
#include "features/https/rules/label.hpp"

namespace skep::https {

// The name of the service that runs the proxy.
inline constexpr std::string_view kProxyService = "skep-system-https";
// A label of that service: the ids of the sites that have too many tasks for the proxy to tell them apart.
inline constexpr const char* kUnlistedSitesKey = "unlisted-sites";
// The most routes of a cluster. The leader reads all of them whenever one changes.
inline constexpr size_t kRoutesMax = 500;

struct Route : HttpsRoute {
  store::Row<model::Service> service;
};

// The services that have the label.
std::vector<store::Row<model::Service>> sites(const store::View& view);

// The service with the label skep.https.fallback, or null.
store::Row<model::Service> fallback_service(const store::View& view);

// The routes of all services, sorted by host. A host's longer paths come first.
std::vector<Route> routes(const store::View& view);

// The name whose certificate skep gets for `host`: the wildcard over it if the settings ask for
// that, and otherwise `host` itself.
std::string ordered_name(const model::HttpsSettings& settings, const std::string& host);

// The row of the orders for `name`, which is an ordered_name(); null if there was none yet.
store::Row<model::Certificate> orders_of(const store::View& view, const std::string& name);

// The certificate for `host`: an administrator's own if one covers it, or else the one that skep has
// ordered. Until that exists, any other that covers `host` serves. May be a row that has no secret
// yet, or null.
store::Row<model::Certificate> certificate_for(const store::View& view, const std::string& host);

// The secret with the chain and the key for `host`, in PEM; null if there is none yet. Several
// hosts may share one. A renewal replaces it with a new secret.
store::Row<model::Secret> secret_for(const store::View& view, const std::string& host);

// Checks that a service may have the routes of `spec`. The present routes of the services in
// `changing` don't count. Errors: conflict if a name, a path, the fallback or a port of the proxy is taken;
// too_large beyond kRoutesMax.
Status check_routes(const store::View& view, const model::ServiceSpec& spec,
                    const std::set<std::string>& changing);

// Whether the service is stopped or scaled to 0. Its visitors then get a page that says so.
inline bool is_stopped(const model::ServiceSpec& spec) {
  const auto* mode = std::get_if<model::Replicated>(&spec.mode);
  return mode ? mode->replicas == 0 : spec.settings.is_stopped;
}

}  // namespace skep::https
