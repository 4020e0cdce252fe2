// Allocates a service's published ports.
//
// Ports are allocated in the request that changes the spec, so the client gets an error on a
// conflict and a stored service always has its ports. An automatically chosen number is kept while
// the port's name, protocol and target are unchanged. A port's owner is found by its tag
// (core/store/tags.hpp).
//
// Host-mode ports get no number here. Services may share one, since the scheduler keeps their tasks
// apart, but an ingress port is on every node and so excludes it.
//
// The rules: docs/semantics.md#published-ports
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/store/draft.hpp"

namespace skep::allocator {

// Docker's range, which ends below the kernel's ephemeral ports.
inline constexpr uint16_t kChosenPortMin = 30000;
inline constexpr uint16_t kChosenPortMax = 32767;

// Returns the ingress ports of the valid `spec` in order, each with a number. Call it before the
// service's row changes (a new service has none), and after all other checks: it advances the
// cluster's cursor. Errors leave the draft unchanged: invalid (another service or skep uses the
// port; there is no ingress network), exhausted.
Result<std::vector<model::PortConfig>> allocate_ports(store::Draft& draft, model::ServiceId id,
                                                      const model::ServiceSpec& spec);

}  // namespace skep::allocator
