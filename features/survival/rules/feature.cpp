// The status check "survival". It reports no problem, because a cluster that can't lose a node may be just what its owner
// wants. Its summary has a line for each loss.
// SPDX-License-Identifier: Apache-2.0
#include "features/survival/feature.hpp"

#include <algorithm>

#include "core/base/text.hpp"
#include "core/data/fences.hpp"
#include "core/rules/features.hpp"
#include "core/rules/system_objects.hpp"
#include "core/status/status.hpp"
#include "features/survival/rules/losses.hpp"

namespace skep::survival {
namespace {

constexpr size_t kLinesMax = 10, kNamesMax = 5;

std::string listed(const std::set<std::string>& names) {
  std::vector<std::string> shown(names.begin(), names.end());
  shown.resize(std::min(shown.size(), kNamesMax));
  return model::join(shown, ", ") +
         (names.size() > kNamesMax ? " and " + std::to_string(names.size() - kNamesMax) + " more"
                                   : "");
}

std::set<std::string> sites_in(const store::View& view) {
  std::set<std::string> names;
  view.each_service([&](const store::Row<model::Service>& service) {
    const bool has_visitors =
        !service->ports.empty() || view.spec_of(*service)->labels.contains("skep.https");
    if (has_visitors && !model::is_system_name(service->name)) names.insert(service->name);
  });
  return names;
}

// Empty on a single node, and while nothing runs.
std::string assess(const store::View& view, model::WallTime now, std::vector<status::Problem>&) {
  const store::Totals totals = view.totals();
  if (!view.cluster() || totals.nodes < 2 || totals.slots() == 0 ||
      status::asks_only_managers(view))
    return "";
  std::vector<std::string> lines;
  std::set<std::string> assumed;
  view.each_node([&](const store::Row<model::Node>& node) {
    if (!node->is_ready()) return;
    const Losses losses = losses_of(view, *node, now, assumed);
    if (losses.empty() && !data::quorum_outlives(view, node->id))
      lines.push_back(
          "if " + node->shown_name() +
          " dies: nothing could be changed or replaced; have three managers that are up");
    for (const auto& [why, names] : losses)
      lines.push_back("if " + node->shown_name() + " dies: " + listed(names) +
                      " would stay down, as " + why);
  });
  std::ranges::sort(lines);
  if (const std::set<std::string> sites = sites_in(view);
      !sites.empty() && view.cluster()->addresses.empty())
    lines.insert(lines.begin(), "if the node that visitors come to dies, they lose " +
                                    listed(sites) +
                                    ": see `skep address add`, unless you have a load balancer");
  if (lines.size() > kLinesMax) {
    lines[kLinesMax - 1] =
        "and " + std::to_string(lines.size() - kLinesMax + 1) + " more such cases";
    lines.resize(kLinesMax);
  }
  if (lines.empty())
    return "any one node may die" + (assumed.empty() ? "" : ", if all have " + listed(assumed));
  if (!assumed.empty())
    lines.push_back("more would stay down unless all nodes have " + listed(assumed));
  return "for now, but " + model::join(lines, "\n");  // it stands beside the level "ok"
}

}  // namespace

constinit const model::FeatureRules kRules = {
    .name = "survival", .assess = &assess, .is_forecast = true};

}  // namespace skep::survival
