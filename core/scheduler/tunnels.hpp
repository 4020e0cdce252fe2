// Decides which nodes are unfit for tasks that need a tunnel (decisions/0064).
//
// Only a node that says of itself that it is cut off can be unfit, and only while fewer than half
// of the nodes say so. More than that points to the network or to the probes, and leaving those
// nodes out would take down what still works. A manager and a single worker can't outvote each
// other: the worker is blamed, because the manager is the one that can be trusted.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>
#include <string_view>

#include "core/store/view.hpp"

namespace skep::scheduler {

// The nodes whose tunnels don't work for this task of a service. Reads all nodes if the task has an
// overlay, or the service an ingress port.
std::set<model::NodeId> cut_off_nodes(const store::View& view, model::ServiceId service,
                                      const model::TaskSpec& task);

// What `node` lacks for ingress ports to reach its tasks: "load balancer", or "WireGuard" if the
// ingress network is encrypted. Empty if it lacks nothing.
std::string_view missing_for_ingress(const store::View& view, const model::Node& node);

}  // namespace skep::scheduler
