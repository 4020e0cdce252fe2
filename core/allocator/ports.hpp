// Allocates a service's published ports.
//
// Ports are allocated in the request that changes the spec, so the client gets an error on a
// conflict and a stored service always has its ports. An automatically chosen port number is kept
// while the port's name, protocol and target are unchanged. The service that uses a port is looked
// up by a tag (core/store/tags.hpp).
//
// Host-mode ports are only checked for conflicts. Services may share one, since the scheduler keeps
// their tasks apart. But it can't also be an ingress port, because that is open on every node.
//
// The rules: docs/reference/semantics.md#published-ports
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/store/draft.hpp"

namespace skep::allocator {

// The range for automatically chosen ports. As in Docker, it ends below the ephemeral ports.
inline constexpr uint16_t kChosenPortMin = 30000;
inline constexpr uint16_t kChosenPortMax = 32767;

// Returns the ingress ports of the valid `spec` in order, choosing a published port where the spec
// gives none. Earlier choices are read from the stored service, so call this before storing the
// updated service. The last chosen port is written to the Cluster object, so call this after all
// other checks. Errors leave `draft` unchanged: invalid (another service or skep uses the port;
// there is no ingress network), exhausted.
Result<std::vector<model::PortConfig>> allocate_ports(store::Draft& draft, model::ServiceId id,
                                                      const model::ServiceSpec& spec);

}  // namespace skep::allocator
