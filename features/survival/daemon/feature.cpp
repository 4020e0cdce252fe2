// What the feature adds to skepd: its check, and a route that tells the same of single nodes.
//
//   GET /skep/v1/survival?node=ID..   {ID: {"Losses": [{"Names", "Why"}], "KeepsLeader", "Assumed": [PATH..]}}
//
// It leaves out a node that isn't ready. "Assumed" are the bound paths that the other nodes would need.
// SPDX-License-Identifier: Apache-2.0
#include "features/survival/feature.hpp"

#include <nlohmann/json.hpp>

#include "core/data/fences.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/features.hpp"
#include "features/survival/rules/losses.hpp"

namespace skep::survival {
namespace {

nlohmann::json forecast_json(const store::View& view, const model::Node& node,
                             model::WallTime now) {
  std::set<std::string> assumed;
  nlohmann::json losses = nlohmann::json::array();
  for (const auto& [why, names] : losses_of(view, node, now, assumed))
    losses.push_back({{"Names", names}, {"Why", why}});
  return {{"Losses", losses},
          {"KeepsLeader", data::quorum_outlives(view, node.id)},
          {"Assumed", assumed}};
}

api::Answer list_forecasts(api::Context& context, const api::Request& request, api::Exchange&) {
  api::LargeRead read = co_await api::LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* view, read.store());
  std::string text;
  const auto print = [&, now = context.options.now()] {
    nlohmann::json all = nlohmann::json::object();
    for (const std::string& id : request.query_values("node")) {
      const auto node = view->node(model::NodeId::parse(id).value_or(model::NodeId()));
      if (node && node->is_ready() && !all.contains(id)) all[id] = forecast_json(*view, *node, now);
    }
    text = api::json_text(all);
    return Status();
  };
  SKEP_CO_TRY(co_await read.run(print));
  co_return api::Response::json(std::move(text));
}

// Without a leader the rows may be out of date.
const api::Routes kRoutes = {
    {"GET", "/skep/v1/survival", &list_forecasts, api::Role::read, api::Fresh::required},
};

}  // namespace

constinit const DaemonFeature kDaemon = {.rules = &kRules, .routes = &kRoutes};

}  // namespace skep::survival
