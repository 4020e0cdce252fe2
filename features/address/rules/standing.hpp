// Says in words how an address stands, for `skep address ls`, the status and the metrics. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/store/view.hpp"

namespace skep::address {

struct Standing {
  std::string state;    // "ok", "moving", "failed" or "removing"
  std::string problem;  // why it has failed
  size_t spares = 0;    // other nodes that could take over
};

Standing standing_of(const store::View& view, const model::FloatingAddress& address,
                     model::WallTime now);

}  // namespace skep::address
