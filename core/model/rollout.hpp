// What a service's row says about the rollout of its current spec.
//
// Two things limit which slots get that spec. While the service *waits* for a dependency, none does.
// While it has a *canary*, only a few do. The other slots keep the old version, even through
// restarts. A *rebalance* is a rolling update without a new spec. Pure; any thread.
//
// The rules: docs/semantics.md#dependencies, docs/semantics.md#canaries, docs/semantics.md#rebalancing
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string_view>

#include "core/model/objects.hpp"

namespace skep::model {

// How the message of an update begins while it stands still. Clients match these.
inline constexpr std::string_view kWaitsForService = "waiting for service ";
inline constexpr std::string_view kWaitsForPromotion = "waiting for promote or abort";
// Its message otherwise, and that of a rebalance.
inline constexpr std::string_view kUpdateInProgress = "update in progress";
inline constexpr std::string_view kRebalanceInProgress = "rebalance in progress";

// "waiting for service db to be healthy"
inline std::string waiting_text(const Dependency& dependency) {
  constexpr const char* kConditions[] = {" to start", " to be healthy", " to complete"};
  return std::string(kWaitsForService) + dependency.service +
         kConditions[static_cast<size_t>(dependency.condition)];
}

// Whether a dependency holds back the current spec.
inline bool is_waiting(const Service& service) {
  return !service.waits_for.empty();
}

// Whether its update is limited to a few slots.
inline bool has_canary(const Service& service) {
  return service.update_status && service.update_status->canary != 0;
}

// Whether new tasks may get an old spec.
inline bool keeps_old_version(const Service& service) {
  return is_waiting(service) || has_canary(service);
}

// A rebalance is the only update whose spec is reached before it ends.
inline bool is_rebalancing(const Service& service) {
  const std::optional<UpdateStatus>& status = service.update_status;
  return status && status->state == UpdateState::updating && status->reached;
}

}  // namespace skep::model
