// What fences add to skepd: the leader's rounds, each node's duties, and their routes.
// SPDX-License-Identifier: Apache-2.0
#include "features/fence/feature.hpp"

#include "features/fence/daemon/leader.hpp"
#include "features/fence/daemon/node.hpp"
#include "features/fence/daemon/port_check.hpp"

namespace skep::fence {
namespace {

const api::Routes kRoutes = {
    {"POST", kOrderPath, &obey_order, api::Role::admin},
    {"POST", "/skep/v1/fences-lift", &lift_all, api::Role::admin},
};

void start_work(api::Context& context, async::CoroutineGroup& group) {
  group.start(keep_companion(context));
  group.start(run_rounds(context, group));
}

}  // namespace

constinit const DaemonFeature kDaemon = {.rules = &kRules,
                                         .routes = &kRoutes,
                                         .start_with_api = &start_work,
                                         .check_network = &check_port,
                                         .before_start = &gate_container};

}  // namespace skep::fence
