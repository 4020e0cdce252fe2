// Finds routes and certificates by the store's tags, so services without the label cost nothing.
// SPDX-License-Identifier: Apache-2.0
#include "core/https/routes.hpp"

#include <fmt/core.h>

#include <algorithm>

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

std::vector<Route> routes(const store::View& view) {
  std::vector<Route> all;
  for (const auto& service : view.tagged<model::Service>(store::kHttpsTag)) {
    const store::Row<model::ServiceSpec> spec = view.spec_of(*service);
    for (const model::HttpsRoute& route : spec->settings.https) all.push_back({route, service});
  }
  std::ranges::sort(all, [](const Route& a, const Route& b) {
    return std::tuple(std::string_view(a.host), b.path.size(), std::string_view(a.path)) <
           std::tuple(std::string_view(b.host), a.path.size(), std::string_view(b.path));
  });
  return all;
}

store::Row<model::Certificate> certificate_for(const store::View& view, const std::string& host) {
  const auto rank = [](const model::Certificate& one) {
    return std::pair(one.issuer == model::kImportedIssuer, one.not_after);
  };
  store::Row<model::Certificate> best;
  for (const std::string& name : {host, "*." + host.substr(host.find('.') + 1)}) {
    for (const auto& one : view.tagged<model::Certificate>(store::https_host_tag(name))) {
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
  size_t count = spec.settings.https.size();
  if (count == 0) return {};
  for (const auto& service : view.tagged<model::Service>(store::kHttpsTag)) {
    if (service->name == spec.name || changing.contains(service->name)) continue;
    const store::Row<model::ServiceSpec> other = view.spec_of(*service);
    count += other->settings.https.size();
    for (const model::HttpsRoute& taken : other->settings.https) {
      for (const model::HttpsRoute& wanted : spec.settings.https) {
        if (wanted.host != taken.host) continue;
        const bool same_stack = model::stack_name(other->labels) == model::stack_name(spec.labels);
        if (same_stack && wanted.path != taken.path) continue;
        return fail(
            ErrorKind::conflict,
            fmt::format("label skep.https: service {} already serves {}{}{}", other->name,
                        taken.host, taken.path,
                        same_stack ? ""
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
