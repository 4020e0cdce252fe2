// Records where a slot's local volume is before the slot has run, as an import needs it.
//
// Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/result.hpp"
#include "core/store/draft.hpp"

namespace skep::planner {

// Stores the claim's service, slot, volume and host name. That machine need not be a node yet.
// Errors: invalid, conflict.
Status claim_volume(store::Draft& draft, model::VolumeClaim claim);

}  // namespace skep::planner
