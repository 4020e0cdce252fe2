// A slot's restarts are counted from its ended tasks, so a limit on them decides how many it keeps.
// A limit such as 1 000 000, which users write to mean "for ever", would fill the managers' memory.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/objects.hpp"

namespace skep::model {

inline constexpr uint64_t kCountedAttemptsMax = 256;

// The limit on restarts that is in force, or 0 for none. Pure; any thread.
inline uint64_t attempts_limit(const RestartPolicy& policy) {
  return policy.max_attempts <= kCountedAttemptsMax ? policy.max_attempts : 0;
}

}  // namespace skep::model
