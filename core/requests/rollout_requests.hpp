// Requests that start or promote a canary, or rebalance a service's tasks across the nodes.
//
// Each applies its change, or returns an error with the draft unchanged. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/store/draft.hpp"

namespace skep::requests {

// Like update_service(), but updates only `slots` slots and then waits for promote_canary().
// Further errors: invalid (such as for a job), precondition (such as if no task would be replaced).
Status begin_canary(store::Draft& draft, model::ServiceId id, uint64_t version,
                    model::ServiceSpec spec, uint64_t slots);
// Lets a canary update continue to all of the service's slots. Errors: not_found; precondition (the
// service has no canary).
Status promote_canary(store::Draft& draft, model::ServiceId id);
// Starts spreading the service's tasks evenly over the nodes, and returns how many will move.
// Errors: not_found, invalid, precondition.
Result<size_t> rebalance_service(store::Draft& draft, model::ServiceId id, model::WallTime now);

// Sets Rollout::goes_back for the update that has just begun, if any. Requires: the service exists.
void go_back_on_failure(store::Draft& draft, model::ServiceId id);

}  // namespace skep::requests
