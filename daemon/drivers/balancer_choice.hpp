// Which balancer serves this node: the first of the operator's list whose probe is satisfied.
//
// A swap may end connections, so it is never made unasked. A balancer that serves stays chosen when
// it fails later, or when one before it in the list becomes ready.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "core/model/result.hpp"

namespace skep::drivers {

struct DriverState;

struct LbChoice {
  std::string name;  // of the config; empty: none
  // Why each of the others doesn't serve, as (name, sentence). Those of the list come first.
  std::vector<std::pair<std::string, std::string>> passed_over;

  // Errors: unavailable if none is chosen, with all reasons.
  Status made() const;
};

// Chooses among the plugins that `list` names, unless one is `serving` already.
LbChoice choose_balancer(const std::vector<std::string>& list,
                         const std::vector<DriverState>& drivers, const std::string& serving);

}  // namespace skep::drivers
