// What a node says about one of its tunnels to the other nodes (decisions/0064).
//
// A node has two: the clear one, for overlays and published ports, and the encrypted one. It speaks
// only of itself, so a node that lies can't make another one unfit.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>

namespace skep::model {

// The numbers are stored in rows: append only.
enum class TunnelState : uint32_t {
  unprobed,  // it answers no probes, so its silence means nothing
  probed,
  cut_off,  // it reaches the managers, but no node through this tunnel
};

}  // namespace skep::model
