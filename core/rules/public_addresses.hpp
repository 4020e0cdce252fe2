// Which addresses are on the internet, where tasks' traffic must not travel in clear text.
//
// A cluster that begins at such an address encrypts its networks, and one that doesn't encrypt takes no
// node with one. Only an administrator's `--encrypt-networks=false` lifts that. The ranges for
// documentation count as public, because examples and tests use them in that sense. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>

#include "core/base/address.hpp"

namespace skep::model {

inline constexpr char kClearTextCure[] =
    "open UDP port 7946 between the nodes, and run `skep swarm update --encrypt-networks` on a "
    "manager, or `--encrypt-networks=false` if you trust that network";

// False for an unset address too.
inline bool is_public(Ipv4 address) {
  constexpr Cidr kNotPublic[] = {
      {{0x00000000}, 8},   // "this network"
      {{0x0a000000}, 8},   // 10.0.0.0
      {{0x64400000}, 10},  // 100.64.0.0, of carriers' NAT and of Tailscale
      {{0x7f000000}, 8},   // 127.0.0.0
      {{0xa9fe0000}, 16},  // 169.254.0.0
      {{0xac100000}, 12},  // 172.16.0.0
      {{0xc0a80000}, 16},  // 192.168.0.0
      {{0xc6120000}, 15},  // 198.18.0.0, for benchmarks
  };
  return std::ranges::none_of(kNotPublic, [&](Cidr range) { return range.contains(address); });
}

}  // namespace skep::model
