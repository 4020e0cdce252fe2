// What notifications add to the core: one write, a check of the status, and their part of a restore.
// SPDX-License-Identifier: Apache-2.0
#include "features/notify/feature.hpp"

#include "core/base/text.hpp"
#include "core/status/status.hpp"
#include "features/notify/rules/requests.hpp"

namespace skep::notify {
namespace {

// Empty without receivers.
std::string assess_receivers(const store::View& view, model::WallTime,
                             std::vector<status::Problem>& problems) {
  std::string names;
  if (!view.cluster()) return names;
  for (const model::Receiver& one : view.cluster()->notifications.receivers) {
    model::append_item(names, ", ", one.name);
    if (one.failure.empty()) continue;
    problems.push_back(
        {.subject = {"receiver", one.name, one.name},
         .what = "notifications don't reach " + one.name,
         .why = one.failure + "; once that is mended, run `skep notify test " + one.name + "`"});
  }
  return names.empty() ? names : "to " + names;
}

// A rehearsal's pings would hide the death of the real cluster, so those receivers aren't restored.
std::vector<model::FeatureRequest> restore_receivers(const model::RestoreContext& context) {
  const model::Notifications& saved = context.saved.cluster()->notifications;
  model::Notifications state = context.view.cluster()->notifications;
  if (saved.receivers.empty() || !state.receivers.empty()) return {};
  state.delay = saved.delay;
  for (const model::Receiver& one : saved.receivers) {
    if (one.format == model::Receiver::Format::ping || !add_receiver(state, one))
      context.note("receiver " + one.name +
                   " isn't restored; if this cluster replaces the old one, add it again with `skep "
                   "notify add`");
  }
  return {request_for(state)};
}

}  // namespace

constinit const model::FeatureRules kRules = {
    .name = "notifications",
    .apply = &apply_request,
    .assess = &assess_receivers,
    .restore = &restore_receivers,
};

}  // namespace skep::notify
