// The limits that clients and managers must agree on.
//
// Any other limit stands beside the code that enforces it. docs/limits.md tells users of them.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstddef>

namespace skep::model {

// The most services in a stack. Some steps of a Compose file's translation take quadratic time in
// this number.
inline constexpr size_t kStackServicesMax = 256;
// How many nodes one request may ask. Each costs its manager a TLS handshake.
inline constexpr size_t kNodesAskedMax = 1000;

}  // namespace skep::model
