// Finds routes and certificates by the store's tags, so services without the label cost nothing.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/rules/routes.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/text.hpp"

namespace skep::https {
namespace {

Status check_proxy_ports(const store::View& view, const model::ServiceSpec& spec) {
  for (const model::Port port : {model::Port{80}, model::Port{443}}) {
    std::string holder;
    for (const auto& other : view.tagged<model::Service>(store::port_tag(port))) {
      if (other->name != kProxyService && other->name != spec.name) holder = other->name;
    }
    if (spec.endpoint &&
        std::ranges::count(spec.endpoint->ports, port, &model::PortConfig::on_node))
      holder = spec.name;
    if (holder.empty()) continue;
    return fail(ErrorKind::conflict,
                fmt::format("label skep.https: the proxy needs port {}, which service {} "
                            "publishes; remove that port first",
                            port.number, holder));
  }
  return {};
}

}  // namespace

std::vector<store::Row<model::Service>> sites(const store::View& view) {
  return view.tagged<model::Service>(store::label_tag(kHttpsLabel));
}

store::Row<model::Service> fallback_service(const store::View& view) {
  const auto all = view.tagged<model::Service>(store::label_tag(kFallbackLabel));
  return all.empty() ? nullptr : all.front();
}

std::vector<Route> routes(const store::View& view) {
  std::vector<Route> all;
  for (const auto& service : sites(view)) {
    const store::Row<model::ServiceSpec> spec = view.spec_of(*service);
    for (const HttpsRoute& route : routes_in(spec->labels)) all.push_back({route, service});
  }
  std::ranges::sort(all, [](const Route& a, const Route& b) {
    return std::tuple(std::string_view(a.host), b.path.size(), std::string_view(a.path)) <
           std::tuple(std::string_view(b.host), a.path.size(), std::string_view(b.path));
  });
  return all;
}

std::string ordered_name(const model::HttpsSettings& settings, const std::string& host) {
  const std::string wildcard = wildcard_over(host);
  return std::ranges::count(settings.dns_domains, wildcard) > 0 ? wildcard : host;
}

store::Row<model::Certificate> orders_of(const store::View& view, const std::string& name) {
  for (const auto& one : view.tagged<model::Certificate>(store::certificate_tag(name))) {
    if (one->issuer != model::kImportedIssuer) return one;
  }
  return nullptr;
}

store::Row<model::Certificate> certificate_for(const store::View& view, const std::string& host) {
  const std::string ordered = ordered_name(view.cluster()->https, host);
  const auto rank = [&](const model::Certificate& one) {
    const bool is_imported = one.issuer == model::kImportedIssuer;
    return std::tuple(is_imported, static_cast<bool>(one.secret),
                      !is_imported && one.hosts[0] == ordered, one.not_after);
  };
  store::Row<model::Certificate> best;
  for (const std::string& name : {host, wildcard_over(host)}) {
    for (const auto& one : view.tagged<model::Certificate>(store::certificate_tag(name))) {
      if (!best || rank(*best) < rank(*one)) best = one;
    }
  }
  return best;
}

store::Row<model::Secret> secret_for(const store::View& view, const std::string& host) {
  const store::Row<model::Certificate> certificate = certificate_for(view, host);
  return certificate ? view.get(certificate->secret) : nullptr;
}

Status check_routes(const store::View& view, const model::ServiceSpec& spec,
                    const std::set<std::string>& changing) {
  if (!fallback_ports(spec.labels).empty()) {
    const store::Row<model::Service> other = fallback_service(view);
    if (other && other->name != spec.name && !changing.contains(other->name))
      return fail(ErrorKind::conflict, "label skep.https.fallback: service " + other->name +
                                           " is the fallback already; remove its label first");
    SKEP_TRY(check_proxy_ports(view, spec));
  }
  const std::vector<HttpsRoute> own = routes_in(spec.labels);
  size_t count = own.size();
  if (count == 0) return {};
  for (const auto& service : sites(view)) {
    if (service->name == spec.name || changing.contains(service->name)) continue;
    const store::Row<model::ServiceSpec> other = view.spec_of(*service);
    // A deploy checks each of its sites against all others, so parse only the labels that matter.
    const std::string label = model::lower_case(model::label_value(other->labels, kHttpsLabel));
    count += std::ranges::count(label, ',') + 1;
    if (std::ranges::all_of(
            own, [&](const HttpsRoute& one) { return label.find(one.host) == label.npos; }))
      continue;
    for (const HttpsRoute& taken : routes_in(other->labels)) {
      for (const HttpsRoute& wanted : own) {
        if (wanted.host != taken.host) continue;
        const bool same_stack = model::stack_name(other->labels) == model::stack_name(spec.labels);
        if (same_stack && wanted.path != taken.path) continue;
        return fail(
            ErrorKind::conflict,
            fmt::format("label skep.https: service {} already serves {}{}{}", other->name,
                        taken.host, taken.path,
                        same_stack ? (model::stack_name(spec.labels).empty()
                                          ? ""
                                          : "; add --prune if it was renamed")
                                   : ", and a host name belongs to one stack; choose another name, "
                                     "or first remove this one from that service's label"));
      }
    }
  }
  if (count <= kRoutesMax) return check_proxy_ports(view, spec);
  return fail(
      ErrorKind::too_large,
      fmt::format("label skep.https: a cluster serves up to {} names and paths", kRoutesMax));
}

}  // namespace skep::https
