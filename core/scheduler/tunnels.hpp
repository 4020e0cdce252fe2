// Finds the nodes that must get no tasks with overlays or ingress ports, because their tunnels to
// the other nodes don't work.
//
// A node is excluded only if it reports itself as cut off, and only while fewer than half of the
// nodes do. If more do, the network or the probes are the likely cause, and excluding those nodes
// would take down what still works. With one manager and one worker there is no majority, so the
// worker is excluded: only the manager can be trusted.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>
#include <string_view>

#include "core/store/view.hpp"

namespace skep::scheduler {

// Returns the nodes that can't run this task, because the tunnel that would carry its overlay or
// ingress traffic to other nodes doesn't work there. Reads all nodes if the task has an overlay, or
// the service has an ingress port.
std::set<model::NodeId> cut_off_nodes(const store::View& view, model::ServiceId service,
                                      const model::TaskSpec& task);

// What `node` lacks for ingress ports to reach its tasks: "load balancer", or "WireGuard" if the
// ingress network is encrypted. Empty if it lacks nothing.
std::string_view missing_for_ingress(const store::View& view, const model::Node& node);

}  // namespace skep::scheduler
