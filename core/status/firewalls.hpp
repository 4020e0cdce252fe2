// Explains what the nodes' firewalls do to published ports, for `skep status` and for a deploy.
//
// Many operators open a port on their entry nodes only. So a port that some nodes close is named in
// the check's summary, and only one that all of them close is a problem. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/status/status.hpp"

namespace skep::status {

// The check `firewall`. Returns its summary, which is empty if there is nothing to say.
std::string assess_firewalls(const store::View& view, const Facts& facts,
                             std::vector<Problem>& problems);

// A port that must be open on some node before a service gets a spec.
struct NeededPort {
  model::Port port;
  std::string service;
  bool is_own = true;  // otherwise a feature publishes it for the service
};

// The ports whose clients a firewall may newly keep from the service. `before` is its present spec,
// or null. Ports whose number is yet to be chosen are left out.
std::vector<NeededPort> newly_needed_ports(const model::ServiceSpec* before,
                                           const model::ServiceSpec& spec);

// The entry by which a node says that no other machine would reach the port there; null if any would.
const ClosedPort* closure_of(const NeededPort& needed, const NodeHealth& node);

// The reason for refusing a port that every node closes. `closed` is the entry of the node `node`.
std::string closed_everywhere(const NeededPort& needed, const ClosedPort& closed,
                              const std::string& node);

}  // namespace skep::status
