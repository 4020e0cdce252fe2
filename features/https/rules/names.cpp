// Explains each name's problem, beginning with what the user must mend first.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/rules/names.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <map>

#include "core/base/text.hpp"
#include "core/rules/networks.hpp"
#include "core/store/volumes.hpp"
#include "features/https/rules/certificates.hpp"

namespace skep::https {
namespace {

// How long before its end an imported certificate is reported; at most a third of its life.
constexpr model::Nanoseconds kOwnNotice = std::chrono::days(21);
// How long the first proxy may take to start before that is reported.
constexpr model::Nanoseconds kProxyStartMax = std::chrono::minutes(1);

// What the user must set up so that `host` gets a certificate.
std::string setup_advice(const model::HttpsSettings& settings, const std::string& host) {
  const std::string domain = local_domain_of(host);
  if (host.starts_with('*') && (domain.empty() || !issuer_for(settings, host.substr(2)).empty()))
    return "a CA signs a wildcard only by DNS-01; run `skep https setup --dns PROVIDER --dns-keys "
           "FILE --dns-domain " +
           host.substr(2) + "`, or `skep https import`";
  if (domain.empty()) return "there is no ACME account; run `skep https setup --agree-tos`";
  std::vector<std::string> domains = settings.private_domains;  // the flag replaces the list
  domains.push_back(domain);
  return fmt::format(
      "no public CA signs names under .{}; run `skep https setup --private-domain {}`", domain,
      model::join(domains, " --private-domain "));
}

std::string certificate_problem(const store::View& view, const std::string& host,
                                model::WallTime now) {
  store::Row<model::Certificate> held = certificate_for(view, host);
  if (held && held->issuer == model::kImportedIssuer) {
    const auto notice = std::min(kOwnNotice, (held->not_after - held->not_before) / 3);
    if (view.get(held->secret) && held->not_after - now > notice) return "";
    return "skep can't renew an imported certificate; replace it with `skep https import`";
  }
  const std::string ordered = ordered_name(view.cluster()->https, host);
  held = orders_of(view, ordered);
  if (issuer_for(view.cluster()->https, ordered).empty())
    return setup_advice(view.cluster()->https, host);
  if (!needs_certificate(view, host, now)) {
    const bool agrees = held->not_before <= now + std::chrono::hours(1) && now < held->not_after;
    return agrees ? "" : "this manager's clock disagrees with the CA's; set it right";
  }
  if (!held || held->problem.empty()) return "";
  const model::WallTime next = next_order_at(*held, now);
  if (!next) return held->problem;
  return fmt::format("{}; the next order is in {} min", held->problem,
                     std::chrono::ceil<std::chrono::minutes>(next - now).count());
}

// Why a running proxy may not serve `site` with the stored routes and certificates; else empty.
std::string route_problem(const store::View& view, const model::Service& site) {
  if (site.virtual_ips.empty())
    return "service " + site.name +
           " has no virtual IP; attach it to an overlay network that has free addresses";
  const store::Row<model::Service> proxy = view.service_by_name(kProxyService);
  if (!proxy) return "";
  std::string problem;
  view.each_task_of_service(proxy->id, [&](const store::Row<model::Task>& task) {
    if (!task->wanted() || task->status.state != model::TaskState::running) return;
    const auto is_joined = [&](const model::NetworkAddress& one) {
      return model::address_on(task->addresses, one.network) != nullptr;
    };
    if (task->status.conditions.has(model::ConditionKind::reload_rejected)) {
      problem =
          "the proxy gets no new names or certificates, because HAProxy rejects them; see "
          "`skep service logs " +
          proxy->name + "`";
    } else if (task->spec_version == proxy->spec_version) {
      if (std::ranges::none_of(site.virtual_ips, is_joined))
        problem = "the network of service " + site.name + " has no address left for the proxy";
    } else if (proxy->rollout && proxy->rollout->phase == model::Rollout::Phase::paused) {
      problem =
          "the proxy gets no new names or certificates, because its update has failed; see "
          "`skep service ps " +
          proxy->name + "`";
    }
  });
  return problem;
}

// Whether the proxy is new, and all its tasks are still starting, without an error.
bool proxy_is_starting(const store::View& view, model::WallTime now) {
  const store::Row<model::Service> proxy = view.service_by_name(kProxyService);
  if (!proxy || std::chrono::abs(now - proxy->meta.created_at) >= kProxyStartMax) return false;
  size_t all = 0, starting = 0;
  view.each_task_of_service(proxy->id, [&](const store::Row<model::Task>& task) {
    ++all;
    starting += task->status.state < model::TaskState::running && !task->status.conditions.worst();
  });
  return all > 0 && starting == all;
}

// Adds to each name's problem the first of its ports on which a running task doesn't listen.
void add_closed_ports(const store::View& view, std::vector<NameState>& names) {
  std::map<model::ServiceId, model::Conditions>
      closed;  // of each site's newest task with such a port
  for (const auto& site : sites(view)) {
    uint64_t newest = 0;
    view.each_task_of_service(site->id, [&](const store::Row<model::Task>& task) {
      if (!task->wanted() || task->spec_version <= newest ||
          !task->status.conditions.has(model::ConditionKind::required_ports_closed))
        return;
      newest = task->spec_version;
      closed[site->id] = task->status.conditions;
    });
  }
  for (NameState& one : names) {
    for (const Route& route : one.routes) {
      if (!closed[route.service->id].is_port_closed(route.port)) continue;
      model::append_item(
          one.problem, "; ",
          fmt::format("a task of {} doesn't listen on port {}, or only on 127.0.0.1; "
                      "the label skep.https needs the port inside the container",
                      route.service->name, route.port));
      break;
    }
  }
}

// What is wrong with the rules of a location, or with the requests to it; else empty.
std::string location_problem(const store::View& view, const Location& at) {
  if (!at.problem.empty()) return "all requests get the status 503, because " + at.problem;
  const model::Service& service = *at.route.service;
  bool can_log_in = !at.login;
  view.each_task_of_service(
      at.login ? at.login->id : model::ServiceId(), [&](const store::Row<model::Task>& task) {
        can_log_in |= task->wanted() && task->status.state == model::TaskState::running;
      });
  if (!can_log_in)
    return "all requests get the status 503, because the login service " + at.login->name +
           " has no running task";
  if (std::ranges::count(view.cluster()->failing_sites, service.name) > 0)
    return "the last requests to " + service.name + " have all failed; " +
           (at.login ? "see whether it and the login service " + at.login->name + " work"
            : at.rules.scheme == Scheme::http
                ? "if it speaks TLS or gRPC, set the label skep.https.scheme"
                : "see whether it speaks what its label skep.https.scheme says");
  const store::Row<model::Service> proxy =
      at.rules.is_sticky ? view.service_by_name(kProxyService) : nullptr;
  if (proxy && model::is_among(service.id.str(),
                               model::label_value(view.spec_of(*proxy)->labels, kUnlistedSitesKey)))
    return service.name +
           " isn't sticky, because the proxy has no room for its tasks; give it fewer names or "
           "replicas";
  return "";
}

bool proxies_are_current(const store::View& view) {
  const store::Row<model::Service> proxy = view.service_by_name(kProxyService);
  bool are_current = proxy != nullptr;
  view.each_task_of_service(
      proxy ? proxy->id : model::ServiceId(), [&](const store::Row<model::Task>& task) {
        if (task->status.state == model::TaskState::running && !store::is_silent(view, task->node))
          are_current &= task->status.reloaded_version == proxy->spec_version;
      });
  return are_current;
}

}  // namespace

std::vector<NameState> name_states(const store::View& view, model::WallTime now) {
  std::vector<NameState> names;
  for (Route& route : routes(view)) {
    if (names.empty() || names.back().name != route.host) names.push_back({route.host});
    names.back().routes.push_back(std::move(route));
  }
  const bool is_starting = proxy_is_starting(view, now);
  const std::string of_proxy = is_starting ? "" : proxy_problem(view);
  std::set<model::CertificateId> used;
  for (NameState& one : names) {
    one.problem = certificate_problem(view, one.name, now);
    if (!of_proxy.empty()) one.problem = of_proxy + (one.problem.empty() ? "" : "; ") + one.problem;
    for (const Route& route : one.routes) {
      if (const std::string why = route_problem(view, *route.service); !why.empty())
        one.problem = why;
    }
    const store::Row<model::Certificate> held = certificate_for(view, one.name);
    if (!held || !view.get(held->secret)) continue;
    used.insert(held->id);
    one.issuer = held->issuer.starts_with("https://") ? "acme" : held->issuer;
    one.expires_at = held->not_after;
    one.state = held->not_after <= now ? "expired" : is_starting ? "pending" : "valid";
  }
  add_closed_ports(view, names);
  const bool are_current = proxies_are_current(view);
  for (Location& at : locations(view)) {
    NameState& one = *std::ranges::lower_bound(names, at.route.host, {}, &NameState::name);
    if (one.problem.empty() || !at.problem.empty()) one.problem = location_problem(view, at);
    one.is_applied = are_current;
    one.is_failing |= std::ranges::count(view.cluster()->failing_sites, at.route.service->name) > 0;
    one.locations.push_back(std::move(at));
  }
  view.each<model::Certificate>([&](const store::Row<model::Certificate>& one) {
    if (one->issuer == model::kImportedIssuer && !used.contains(one->id))
      names.push_back({one->hosts[0], {}, one->issuer, one->not_after, "unused"});
  });
  std::ranges::stable_sort(names, {}, &NameState::name);
  return names;
}

}  // namespace skep::https
