// The drivers that the agent uses to connect its tasks. Each must outlive the agent.
//
// The bridge driver is enough to run tasks. Overlays and published ports need the overlay driver and
// a balancer.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <map>
#include <string>

#include "daemon/dns/resolver.hpp"
#include "daemon/drivers/balancer_driver.hpp"
#include "daemon/drivers/network_driver.hpp"
#include "daemon/ports/reservations.hpp"

namespace skep::agent {

struct NetworkDrivers {
  drivers::NetworkDriver& local;              // of the node's bridge
  drivers::NetworkDriver* overlay = nullptr;  // null: the next two aren't used
  dns::Resolver* resolver = nullptr;
  // Returns the chosen balancer, or an error that says why no balancer is ready.
  std::function<Result<drivers::BalancerDriver*>()> balancer;
  std::map<std::string, drivers::BalancerDriver*> balancers;  // all that are loaded, by name
  ports::Reservations* reservations = nullptr;                // needed with `overlay`
  // The drivers besides "bridge" and "overlay", by name. One driver may have several names.
  std::map<std::string, drivers::NetworkDriver*> others;

  // Returns the network driver called `name` from `others`. Errors: not_found.
  Result<drivers::NetworkDriver*> other(const std::string& name) const {
    if (others.contains(name)) return others.at(name);
    return fail(ErrorKind::not_found,
                "this node has no network driver " + name + "; add its plugin to skepd.toml");
  }
};

}  // namespace skep::agent
