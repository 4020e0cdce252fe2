// The terms in which the simulator of data says which tokens each replica must find.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>

#include "tests/sim/data/machines.hpp"

namespace skep::sim {

// One mount of one replica.
struct Use {
  std::string service;
  uint64_t slot = 0;
  std::string target;
  auto operator<=>(const Use&) const = default;
};
using Promises = std::map<Use, Tokens>;

inline Tokens common(const Tokens& a, const Tokens& b) {
  Tokens both;
  std::ranges::set_intersection(a, b, std::inserter(both, both.end()));
  return both;
}

// The name of the volume that is named after its node, and that the backup has for the replica; or "".
inline std::string volume_by_node(const backup::Manifest& manifest, const Use& use) {
  for (const backup::Entry& entry : manifest.entries) {
    if (std::ranges::count(entry.item.holders, backup::Holder{use.service, use.slot}) > 0)
      return entry.item.name;
  }
  return "";
}

}  // namespace skep::sim
