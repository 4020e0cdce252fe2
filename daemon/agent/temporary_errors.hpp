// Decides which driver errors the agent retries.
//
// Tasks and volumes must agree on this: a volume whose creation failed temporarily is kept,
// because its task will ask for it again.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/result.hpp"

namespace skep::agent {

// Whether a retry may succeed.
inline bool is_temporary(ErrorKind kind) {
  return kind == ErrorKind::unavailable || kind == ErrorKind::busy || kind == ErrorKind::deadline ||
         kind == ErrorKind::plugin_lost || kind == ErrorKind::unknown_outcome ||
         kind == ErrorKind::cancelled;
}

}  // namespace skep::agent
