// Checks whether a user's role may choose the subnets of a new network. Overlaps with other
// networks are checked elsewhere: by the leader for an overlay, and by the agent for a bridge.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/handler/subnet_rights.hpp"

#include <algorithm>
#include <set>

#include "core/base/text.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/roles.hpp"

namespace skep::api {

SubnetBounds overlay_bounds(const store::View& store, std::vector<model::Cidr> bridge_pools) {
  SubnetBounds bounds{std::move(bridge_pools), {}};
  if (const store::Row<model::Cluster> cluster = store.cluster()) {
    for (const std::string& text : cluster->address_pools) {
      if (const auto pool = model::Cidr::parse(text)) bounds.pools.push_back(*pool);
    }
  }
  std::set<model::Cidr> routes;
  store.each_node([&](const store::Row<model::Node>& node) {
    routes.insert(node->description.routes.begin(), node->description.routes.end());
  });
  bounds.routes.assign(routes.begin(), routes.end());
  return bounds;
}

Result<std::string> check_chosen_subnets(const model::Principal& principal,
                                         const model::NetworkSpec& spec,
                                         const SubnetBounds& bounds) {
  const bool may_be_lan = !model::is_default_network_driver(spec.driver);
  if (may_be_lan)
    SKEP_TRY(model::admin_only(principal, "a network driver other than bridge and overlay"));
  SKEP_TRY(model::validate_addressing(spec));
  std::string warning;
  if (!spec.subnet) return warning;
  std::vector<model::Cidr> subnets = {spec.subnet};
  for (const model::Subnet& one : spec.more_subnets) subnets.push_back(one.subnet);
  for (const model::Cidr subnet : subnets) {
    const auto overlaps = [&](model::Cidr other) { return other.overlaps(subnet); };
    const auto holds = [&](model::Cidr pool) {
      return overlaps(pool) && pool.prefix <= subnet.prefix;
    };
    std::string what = "the subnet " + subnet.str();
    if (const auto route = std::ranges::find_if(bounds.routes, overlaps);
        route != bounds.routes.end()) {
      what += " over a node's route to " + route->str();
      if (!may_be_lan) {
        warning = what + " hides the machines that have its addresses";
      } else if (!spec.ip_range) {
        warning = "containers may get any address of " + subnet.str() +
                  "; give the network an IP range that no other machine or DHCP server uses";
      }
    } else if (std::ranges::any_of(bounds.pools, holds)) {
      continue;
    }
    const Status may = model::admin_only(principal, what);
    if (may) continue;
    std::vector<std::string> pools;
    for (const model::Cidr pool : bounds.pools) pools.push_back(pool.str());
    return fail(may.error().kind, may.error().message +
                                      "; give no subnet, or a free one in the pools (" +
                                      model::join(pools, ", ") + ")");
  }
  return warning;
}

}  // namespace skep::api
