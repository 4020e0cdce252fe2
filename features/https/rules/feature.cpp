// What HTTPS adds to the core: its label, the proxy, a check of the status, and its part of a restore.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/feature.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "core/rules/allowed_clients.hpp"
#include "core/rules/features.hpp"
#include "core/rules/scopes.hpp"
#include "core/status/services.hpp"
#include "core/store/releases.hpp"
#include "features/https/rules/names.hpp"
#include "features/https/rules/proxy.hpp"
#include "features/https/rules/requests.hpp"
#include "features/https/rules/rollback.hpp"
#include "features/https/rules/side_doors.hpp"
#include "features/https/rules/site_checks.hpp"

namespace skep::https {
namespace {

std::set<uint16_t> site_ports(const model::Labels& labels) {
  std::set<uint16_t> ports;
  for (const HttpsRoute& route : routes_in(labels)) ports.insert(route.port);
  return ports;
}

// Warns of a site that is more open than its author may think.
void warn_of_open_site(const model::ServiceSpec* before, const model::ServiceSpec& spec,
                       std::vector<std::string>& warnings) {
  const std::vector<HttpsRoute> routes = routes_in(spec.labels);
  if (before && std::ranges::any_of(rules_in(before->labels), &Rule::protects)) {
    for (const HttpsRoute& old : routes_in(before->labels)) {
      const auto still_has = [&](const HttpsRoute& one) {
        return one.host == old.host && is_below(old.path, one.path);
      };
      if (std::ranges::none_of(routes, still_has))
        warnings.push_back(spec.name + " gives up " + old.host + old.path +
                           ", so its rules no longer protect any other service below that");
    }
  }
  if (routes.empty()) return;
  std::string removed;
  for (const Rule& rule : before ? rules_in(before->labels) : std::vector<Rule>()) {
    if (rule.protects() && !spec.labels.contains(rule.label))
      model::append_item(removed, ", ", rule.label);
  }
  if (!removed.empty())
    warnings.push_back("the site of " + spec.name + " loses its rule " + removed +
                       "; `skep https ls` shows who may reach it now");
}

// The problems of the settings and keys.
void assess_setup(const store::View& view, std::vector<status::Problem>& problems) {
  const store::Row<model::Cluster> cluster = view.cluster();
  if (!cluster) return;
  if (!cluster->https_keys.retired_keys.empty())
    problems.push_back(
        {.level = status::Level::warning,
         .what = "the former ACME account is still active",
         .why = "the leader goes on asking the CA to deactivate it; its log has the answers",
         .topic = "account"});
  if (cluster->https.trusted.empty()) return;
  const auto ranges = model::parse_client_ranges(model::join(cluster->https.trusted, ","));
  const store::Row<model::Node> node = view.first<model::Node>([&](const model::Node& one) {
    const std::optional<model::Ipv4> address = model::Ipv4::parse(one.status.address);
    return ranges && address && model::is_allowed(*ranges, *address);
  });
  if (node)
    problems.push_back(
        {.level = status::Level::warning,
         .what = "containers on " + node->description.hostname + " can claim to be any visitor",
         .why = "give `skep https setup --trust` only the addresses of the CDN or load balancer"});
}

Status admit_site(const store::View& view, const model::ServiceSpec& spec,
                  const std::set<std::string>& changing) {
  SKEP_TRY(check_routes(view, spec, changing));
  return check_rules(view, spec, changing);
}

constexpr model::GrantKind kNameGrant{"https", "serve the name to all visitors"};

void add_site_needs(const store::View& view, const model::ServiceSpec& spec,
                    const std::set<std::string>& own, std::vector<model::Need>& needs) {
  const std::vector<HttpsRoute> wanted = routes_in(spec.labels);
  if (wanted.empty()) return;
  std::set<std::string> taken;
  for (const Route& route : routes(view)) {
    if (view.spec_of(*route.service)->owner != spec.owner) taken.insert(route.host);
  }
  for (const HttpsRoute& route : wanted)
    needs.push_back({"https:" + route.host, taken.contains(route.host)});
  for (const Rule& rule : rules_in(spec.labels)) {
    SiteRules parsed;
    if (!apply_rule(rule, spec, wanted.front(), parsed)) continue;  // the spec will be refused
    const std::string& login = parsed.access.login.name;
    // Such a name may mean another stack's service, now or once this stack's own is removed.
    if (login.find('_') != login.npos && !own.contains(login))
      needs.push_back({"service:" + login});
  }
}

void assess_visitors(const store::View& view, std::vector<status::Problem>& problems) {
  for (const model::FailingService& one : view.cluster()->failing_services) {
    const store::Row<model::Service> service = view.service_by_name(one.service);
    if (!service) continue;
    status::Problem problem{
        .level = status::Level::critical,
        .subject = {"service", service->id.str(), service->name},
        .what = fmt::format("{} fails {} % of requests", one.service, one.percent),
        .why = "see `skep service logs " + one.service + "`",
        .topic = status::kTasksTopic,
        .command = "skep service logs " + one.service};
    if (const auto revision = store::suspect_revision(view, *service, one.since))
      status::blame_revision(*revision, problem);
    problems.push_back(std::move(problem));
  }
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
                        .why = one.problem,
                        .topic = one.is_failing && !expired ? status::kTasksTopic : ""});
  }
  if (view.cluster()) assess_visitors(view, problems);
  for (const SideDoor& door : side_doors(view)) {
    problems.push_back({.level = status::Level::warning,
                        .subject = {"service", door.service->id.str(), door.service->name},
                        .what = door.what,
                        .why = door.cure,
                        .topic = "side door"});
  }
  assess_setup(view, problems);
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
  if (old.https_keys.thumbprint.empty() || old.https_keys.thumbprint == own.https_keys.thumbprint)
    return requests;
  if (!own.https_keys.thumbprint.empty()) {
    context.note("this cluster keeps its own HTTPS settings and private CA");
    return requests;
  }
  model::HttpsChange setup{
      .settings = old.https, .credentials = old.https_credentials, .keys = old.https_keys};
  for (std::string& constraint : setup.settings.entry_nodes)
    context.rewrite_constraint(std::string(kProxyService), constraint);
  requests.push_back(request_for(setup));
  return requests;
}

constexpr model::FeatureLabel kLabels[] = {
    {.name = kHttpsLabel,
     .needs = model::Role::deploy,
     .validate = &validate_site,
     .required_ports = &site_ports,
     .drain_time = std::chrono::seconds(2),  // the proxy reuses a connection for half of it
     .has_sublabels = true,
     .entry_port = 443},
    {.name = kFallbackLabel, .needs = model::Role::admin, .validate = &validate_fallback},
};

}  // namespace

constinit const model::FeatureRules kRules = {
    .name = "https",
    .labels = kLabels,
    .admit_service = &admit_site,
    .vet_change = &vet_sites,
    .grant_kind = &kNameGrant,
    .add_needs = &add_site_needs,
    .amend_rollback = &keep_protection,
    .warn = &warn_of_open_site,
    .make_module = &make_proxy_module,
    .apply = &apply_request,
    .assess = &assess_names,
    .restore = &restore_requests,
};

}  // namespace skep::https
