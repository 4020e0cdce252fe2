// The numbers of a service's published ports.
//
// They are given in the request that changes the spec, so a conflict is an error for the client and
// a stored service always has its ports. A port without a number keeps the one it got as long as
// its name, protocol and target stay. Only a change of ports reads the other services' rows.
//
// The rules: docs/semantics.md#published-ports
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/result.hpp"
#include "core/store/draft.hpp"

namespace skep::allocator {

// Docker's range, which ends below the kernel's ephemeral ports.
inline constexpr uint16_t kChosenPortMin = 30000;
inline constexpr uint16_t kChosenPortMax = 32767;

// The ports of the valid `spec`, in its order and each with a number. Call it before the service's
// row changes (a new service has none), and after all other checks: it moves the cluster's cursor.
// Errors, with the draft unchanged: invalid (another service or skep uses the port), exhausted.
Result<std::vector<model::PortConfig>> allocate_ports(store::Draft& draft, model::ServiceId id,
                                                      const model::ServiceSpec& spec);

}  // namespace skep::allocator
