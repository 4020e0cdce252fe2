// skep's own endpoint for the services that stay on one node (core/scheduler/groups.hpp).
//
//   GET /skep/v1/placement-groups   lists the groups of two or more services
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "core/scheduler/groups.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/handler/large_read.hpp"

namespace skep::api {
namespace {

bool has_replicas(const scheduler::PlacementGroup& group) {
  return std::ranges::any_of(group.members, [](const auto& member) {
    return model::concurrent_tasks(*member.second.spec) > 1;
  });
}

std::string print_placement_group(const store::View& store,
                                  const scheduler::PlacementGroup& group) {
  const scheduler::GroupSite site = scheduler::site_of(store, group);
  nlohmann::json out;
  for (const auto& entry : group.members) out["Services"].push_back(entry.first);
  for (const auto& [tie, services] : group.ties) {
    if (services.size() < 2 && (!tie.is_data() || !has_replicas(group))) continue;
    nlohmann::json& reason = out["Reasons"].emplace_back();
    reason["Text"] = model::describe(tie);
    reason["Services"] = services;
  }
  out["Node"] = site.data ? site.data->data->hostname : "";
  if (site.node) out["Node"] = site.node->description.hostname;
  out["HasData"] = site.data.has_value();
  out["Problem"] = site.why_apart(store);
  return json_text(out);
}

Result<List> select_placement_groups(const store::View& store, const Request&) {
  std::vector<scheduler::PlacementGroup> groups = scheduler::groups_in(store);
  std::erase_if(groups, [](const scheduler::PlacementGroup& group) {
    return group.members.size() < 2 && !has_replicas(group);
  });
  return list_of(std::move(groups), [&store](const scheduler::PlacementGroup& group) {
    return print_placement_group(store, group);
  });
}

Answer list_placement_groups(Context& context, const Request& request, Exchange& exchange) {
  return LargeRead::send_selected(context, request, exchange, &select_placement_groups);
}

}  // namespace

const Routes kPlacementGroupRoutes = {
    {"GET", "/skep/v1/placement-groups", &list_placement_groups, kStackRead, Fresh::preferred},
};

}  // namespace skep::api
