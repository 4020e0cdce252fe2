// Limits the tasks and bytes that a cluster holds, so that a request for more is refused at once.
//
// Every manager keeps all rows in memory, so the manager with the least memory sets the limit. The
// checks count all tasks that the specs ask for, even those not yet created. Pure; any thread.
//
// The rules: docs/reference/limits.md#numbers
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/store/view.hpp"

namespace skep::allocator {

inline constexpr uint64_t kSlotsMax = 2'000'000;
// The memory that a manager needs per slot: the current task, five old tasks, and the indexes.
inline constexpr uint64_t kManagerBytesPerSlot = 8 << 10;
// The most ties to placement groups that a cluster's slots may have. They are limited because, to
// place one task of a group, the leader reads all tasks and ties of that group in one step.
inline constexpr uint64_t kTiesMax = 50'000;

// Checks that the cluster stays within its limits (on slots, global services and ties to
// placement groups) if a service's spec changes from `before` to `after`. `before` is null for a new
// service. A total that already exceeds its limit is accepted as long as it doesn't grow. Errors:
// invalid.
Status check_capacity(const store::View& view, const model::ServiceSpec* before,
                      const model::ServiceSpec& after);

// Whether a request adds new data or replaces a spec. Replacing a spec also grows the store,
// because tasks and revisions keep the old spec. Even so, replacements are allowed until the store
// reaches twice its byte limit, so that a service can still change its image or roll back when the
// store is full.
enum class Storing : uint8_t { more, replacement };

// Fails if Totals::stored_bytes is over its limit. Errors: invalid, with the limit.
Status check_stored_bytes(const store::View& view, Storing storing);
// Checks a service update against the limit on the cluster's stored bytes. An update that reduces
// the replica count, or the estimated cost of each task (the spec's weight), is accepted even if
// the limit is exceeded, unless the update also makes the spec much larger.
Status check_stored_bytes(const store::View& view, const model::ServiceSpec& before,
                          const model::ServiceSpec& after);

}  // namespace skep::allocator
