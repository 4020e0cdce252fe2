// What the history adds to skepd: the timeline's events, the recorder, and three routes.
// SPDX-License-Identifier: Apache-2.0
#include "features/history/feature.hpp"

#include "daemon/features.hpp"
#include "features/history/daemon/recorder.hpp"
#include "features/history/daemon/routes.hpp"
#include "features/history/rules/timeline.hpp"

namespace skep::history {
namespace {

std::vector<FeatureEvent> timeline_events(const store::Applied& applied, const store::View& view) {
  std::vector<FeatureEvent> events;
  for (const Entry& entry : tell(applied, view))
    events.push_back({api::kTimelineEvent, entry.id, entry.name, entry.attributes(), entry.stack});
  return events;
}

void start_history(api::Context& context, async::CoroutineGroup& group) {
  Recorder::start(context, group);
  group.start(copy_from_peers(context));
}

const api::Routes kRoutes = {
    {"GET", "/skep/v1/stats/history", &sum_charts, api::kStackRead, api::Fresh::preferred},
    {"GET", "/skep/v1/stats/history/node", &own_charts, api::Role::read},
    {"GET", "/skep/v1/timeline/node", &own_timeline, api::Role::read},
};

}  // namespace

constinit const DaemonFeature kDaemon = {.rules = &kRules,
                                         .routes = &kRoutes,
                                         .start_with_api = &start_history,
                                         .events_of = &timeline_events};

}  // namespace skep::history
