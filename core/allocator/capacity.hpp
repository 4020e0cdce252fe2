// How many tasks and bytes a cluster can hold, so that a request for more is refused at once.
//
// Every manager keeps all rows in memory, so the smallest one sets the limit. What counts is what
// the specs ask for, whether or not the tasks exist yet. Pure; any thread.
//
// The rules: docs/scale.md#limits
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/store/view.hpp"

namespace skep::allocator {

inline constexpr uint64_t kSlotsMax = 2'000'000;
// A manager's memory for a slot's task, five more as its history, and the indexes.
inline constexpr uint64_t kManagerBytesPerSlot = 8 << 10;
// The most mounts of shared local volumes. To place a task that has such a mount, the leader may
// read all of them in one batch.
inline constexpr uint64_t kSharedMountsMax = 50'000;

// Checks the change of one service; `before` is null for a new one. A change that adds no slots
// always passes. Errors: invalid, with the limit.
Status check_capacity(const store::View& view, const model::ServiceSpec* before,
                      const model::ServiceSpec& after);

// A replacement adds bytes too, because tasks and revisions keep old specs. It passes up to twice
// the limit, so a full cluster still takes new images and rollbacks.
enum class Storing : uint8_t { more, replacement };

// Fails if Totals::stored_bytes is over its limit. Errors: invalid, with the limit.
Status check_stored_bytes(const store::View& view, Storing storing);
// The same for a service's update. An update that lowers the replicas or the weight always passes.
Status check_stored_bytes(const store::View& view, const model::ServiceSpec& before,
                          const model::ServiceSpec& after);

}  // namespace skep::allocator
