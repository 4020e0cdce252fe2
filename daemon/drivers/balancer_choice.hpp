// Chooses this node's balancer: the first in the configured list that reports being ready.
//
// Switching balancers may drop connections. So the active balancer stays chosen if a probe fails, or if an earlier
// one in the list becomes ready. It is replaced only once its process keeps dying, because its rules are then frozen.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/base/result.hpp"

namespace skep::drivers {

struct DriverState;

struct LbChoice {
  std::string name;  // configured name, or empty
  // Why each other balancer isn't used, as (name, reason). Those in the configured list come first.
  std::vector<std::pair<std::string, std::string>> passed_over;

  // Succeeds if a load balancer was chosen. Errors: unavailable, with a message that says why each
  // balancer was rejected.
  Status made() const;
};

// Why this plugin can't serve as the balancer; nullopt if it can.
std::optional<std::string> reason_against(const DriverState& state);

// Keeps `serving`, the balancer in use, unless it is unhealthy and another is ready. Otherwise picks from the
// names in `list`.
LbChoice choose_balancer(const std::vector<std::string>& list,
                         const std::vector<DriverState>& drivers, const std::string& serving);

}  // namespace skep::drivers
