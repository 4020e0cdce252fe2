// The default address ranges for user-defined bridges; a node's `bridge_pools` overrides them.
//
// A node can't reach outside machines whose addresses lie in one of its bridges' subnets. So the
// defaults avoid ranges that are often in use: dockerd begins at 172.17.0.0, home networks at
// 192.168.0.0, and Amazon's default network is 172.31.0.0/16.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <vector>

#include "core/base/address.hpp"

namespace skep::model {

// The default ranges from which user-defined bridge networks get their subnets: 172.20.0.0 to
// 172.29.255.255, and 192.168.128.0/17. They leave out 172.30.0.0/16, the node's default bridge.
inline std::vector<Cidr> default_bridge_pools() {
  return {{{0xac140000}, 14}, {{0xac180000}, 14}, {{0xac1c0000}, 15}, {{0xc0a88000}, 17}};
}

}  // namespace skep::model
