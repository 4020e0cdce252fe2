// What addresses add to the core: their writes, their planner module, and a check of the status.
// SPDX-License-Identifier: Apache-2.0
#include "features/address/feature.hpp"

#include <algorithm>

#include "core/base/text.hpp"
#include "core/status/status.hpp"
#include "core/store/volumes.hpp"
#include "features/address/rules/choice.hpp"
#include "features/address/rules/keeper.hpp"
#include "features/address/rules/requests.hpp"
#include "features/address/rules/standing.hpp"

namespace skep::address {

Standing standing_of(const store::View& view, const model::FloatingAddress& address,
                     model::WallTime now) {
  if (address.is_removed) return {"removing", ""};
  const size_t fit = fit_nodes(view, address, now).size();
  const auto is_silent = [&](const model::AddressTarget& one) {
    return store::is_silent(view, one.node);
  };
  const bool is_dark = std::ranges::all_of(address.targets, is_silent);
  if (address.failures > 0) return {"failed", address.problem};
  if (is_dark && fit == 0) return {"failed", "no node that is up can have it; see `skep node ls`"};
  const bool is_in_place =
      address.successes > 0 && std::ranges::none_of(address.targets, is_silent);
  const bool has_fit_target =
      std::ranges::any_of(address.targets, [&](const model::AddressTarget& one) {
        return view.node(one.node) && why_unfit(address, *view.node(one.node), now).empty();
      });
  return {is_in_place ? "ok" : "moving", "", fit - (has_fit_target ? 1 : 0)};
}

namespace {

// Empty without addresses.
std::string assess(const store::View& view, model::WallTime now,
                   std::vector<status::Problem>& problems) {
  std::string summary;
  if (!view.cluster()) return summary;
  for (const model::FloatingAddress& address : view.cluster()->addresses) {
    if (address.is_removed) continue;
    const std::string& name = address.spec.name;
    const Standing standing = standing_of(view, address, now);
    if (!standing.problem.empty()) {
      problems.push_back(
          {.level = status::Level::critical,
           .subject = {"address", name, name},
           .what = "address " + name +
                   (address.successes > 0 && address.failures > 0 ? " couldn't move if it had to"
                                                                  : " may lead nowhere"),
           .why = standing.problem +
                  (address.successes > 0 || address.former.empty()
                       ? ""
                       : "; visitors probably still come to " + names_of(view, address.former)),
           .command = "skep address ls"});
    }
    model::append_item(
        summary, "; ",
        name + (standing.state == "ok" ? " leads to " : " is to lead to ") +
            names_of(view, address.targets) +
            (standing.state == "ok" && standing.spares == 0 ? ", and no other node could take over"
                                                            : ""));
  }
  return summary;
}

bool is_leaving(const store::View& view, model::NodeId node, model::WallTime) {
  return std::ranges::any_of(view.cluster()->addresses, [&](const model::FloatingAddress& address) {
    return !address.is_removed && has_node(address.former, node) && address.successes == 0 &&
           address.failures == 0;
  });
}

// A rehearsal would take the address away from the real cluster.
std::vector<model::FeatureRequest> restore(const model::RestoreContext& context) {
  for (const model::FloatingAddress& one : context.saved.cluster()->addresses) {
    if (!one.is_removed)
      context.note("address " + one.spec.name +
                   " isn't restored; if this cluster replaces the old one, add it again with `skep "
                   "address add`");
  }
  return {};
}

}  // namespace

constinit const model::FeatureRules kRules = {
    .name = "addresses",
    .make_module = &make_keeper,
    .delays_shutdown = &is_leaving,
    .apply = &apply_request,
    .assess = &assess,
    .restore = &restore,
};

}  // namespace skep::address
