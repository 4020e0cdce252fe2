// Chooses this node's balancer: the first in the configured list that reports being ready.
//
// Switching balancers may drop connections, so it never happens automatically. The active balancer
// stays chosen even if it fails later or an earlier one in the list becomes ready.
// SPDX-License-Identifier: Apache-2.0
#pragma once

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

// Keeps `serving`, the balancer in use, if there is one. Otherwise picks from the names in `list`.
LbChoice choose_balancer(const std::vector<std::string>& list,
                         const std::vector<DriverState>& drivers, const std::string& serving);

}  // namespace skep::drivers
