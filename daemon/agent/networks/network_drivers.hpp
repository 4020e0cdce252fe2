// What the agent uses to connect its tasks. Each part must outlive the agent.
//
// A node runs tasks with `local` alone. Overlay networks and published ports need all the rest.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>

#include "daemon/dns/resolver.hpp"
#include "daemon/drivers/balancer_driver.hpp"
#include "daemon/drivers/network_driver.hpp"

namespace skep::agent {

struct NetworkDrivers {
  drivers::NetworkDriver& local;              // of the node's bridge
  drivers::NetworkDriver* overlay = nullptr;  // null: the next two aren't used
  dns::Resolver* resolver = nullptr;
  // The balancer in use, or why there is none yet. Once it gives one, it always gives that one.
  std::function<Result<drivers::BalancerDriver*>()> balancer;
};

}  // namespace skep::agent
