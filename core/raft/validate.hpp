// Validates each peer message once, before the consensus logic sees it.
//
// A peer may be old, wiped, confused or broken, and must not be able to crash this process.
// Everything that later code assumes about a message's structure is checked here, and a malformed
// message is rejected with an error. Checks that need this member's state (terms, logs,
// incarnations) are done where that state is kept.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/raft/types.hpp"

namespace skep::raft {

// Error: invalid.
Status check_shape(const Message& message);

}  // namespace skep::raft
