// Chooses this node's balancer: the first in the operator's list whose probe succeeds.
//
// A swap may drop connections, so it never happens automatically. The active balancer stays chosen
// even if it fails later or an earlier one in the list becomes ready.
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
  // Why each other balancer isn't used, as (name, reason). Listed ones come first.
  std::vector<std::pair<std::string, std::string>> passed_over;

  // Errors: unavailable if none is chosen, with all reasons.
  Status made() const;
};

// Chooses among the plugins that `list` names, unless one is `serving` already.
LbChoice choose_balancer(const std::vector<std::string>& list,
                         const std::vector<DriverState>& drivers, const std::string& serving);

}  // namespace skep::drivers
