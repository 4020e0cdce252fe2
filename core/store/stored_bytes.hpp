// The memory of what clients can store in any number: services with all versions of their specs,
// configs, secrets, revisions of stacks and cluster volumes.
//
// The store adds it up as it applies entries. A draft doesn't add its own rows, so the requests of
// one batch all see the same total. core/allocator/capacity.hpp has the limit.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/store/view.hpp"

namespace skep::store {

// The store keeps the total in its table of weights, under a key that no spec has.
inline constexpr model::SpecKey kStoredBytesKey{{{UINT64_MAX, UINT64_MAX}}, 0};

inline size_t stored_bytes(const View& view) {
  return view.weight(kStoredBytesKey);
}

}  // namespace skep::store
