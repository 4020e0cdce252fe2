// Reads all networks and nodes.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/joins.hpp"

#include <fmt/core.h>

#include "core/rules/networks.hpp"
#include "core/rules/public_addresses.hpp"

namespace skep::requests {
namespace {

Status check_clear_text(const store::View& view, model::Ipv4 address) {
  if (view.cluster()->spec.encrypt_networks.has_value()) return {};
  const auto manager = view.first<model::Node>([](const model::Node& node) {
    return node.manager && model::is_public(model::tunnel_address(node));
  });
  if (!model::is_public(address) && !manager) return {};
  return fail(ErrorKind::precondition,
              fmt::format("{} is a public address, and the cluster's traffic isn't encrypted; {}",
                          (model::is_public(address) ? address : tunnel_address(*manager)).str(),
                          model::kClearTextCure));
}

// The routes that the allocator would have avoided, had it known them. It can't avoid one that covers a whole
// pool, such as a VPN's route to 10.0.0.0/8.
std::set<model::Cidr> avoidable_routes(const model::Cluster& cluster,
                                       std::span<const model::Cidr> all) {
  std::set<model::Cidr> routes;
  for (const model::Cidr route : all) {
    const auto is_covered = [&](const std::string& text) {
      const auto pool = model::parse_pool(text, cluster.subnet_size);
      return pool && route.overlaps(*pool) && route.prefix <= pool->prefix;
    };
    if (route.prefix >= 8 && std::ranges::none_of(cluster.address_pools, is_covered))
      routes.insert(route);
  }
  return routes;
}

Status check_routes(const store::View& view, const std::set<model::Cidr>& routes) {
  Status checked;
  view.each_network([&](const store::Row<model::Network>& network) {
    if (!checked || network->scope != model::NetworkScope::global) return;
    for (const model::Subnet& one : model::subnets_of(*network)) {
      const auto route =
          std::ranges::find_if(routes, [&](model::Cidr any) { return any.overlaps(one.subnet); });
      if (route == routes.end()) continue;
      checked = fail(ErrorKind::conflict,
                     fmt::format("this machine's route to {} overlaps the network {} ({}), whose "
                                 "tasks couldn't reach those addresses; remove the route, or "
                                 "create that network again with another --subnet",
                                 route->str(), network->spec.name, one.subnet.str()));
    }
  });
  return checked;
}

}  // namespace

Status may_join(const store::View& view, model::Ipv4 address, std::span<const model::Cidr> all) {
  SKEP_TRY(check_clear_text(view, address));
  std::set<model::Cidr> routes = avoidable_routes(*view.cluster(), all);
  if (check_routes(view, routes)) return {};
  // The cluster already lives with an overlap that another node has. That node's replacement must get in.
  view.each_node([&](const store::Row<model::Node>& node) {
    for (const model::Cidr route : node->description.routes) routes.erase(route);
  });
  return check_routes(view, routes);
}

}  // namespace skep::requests
