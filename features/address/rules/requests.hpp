// The feature's writes: those of an administrator, and the nodes' answers to their orders. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/rules/features.hpp"

namespace skep::address {

// Checks all that needs no other object. The image may lack its digest. Errors: invalid.
Status check_spec(const model::AddressSpec& spec);

model::FeatureRequest request_for(const model::AddressChange& change);
// See model::FeatureRules::apply.
Status apply_request(store::Draft& draft, std::string_view data, model::IdSource& ids,
                     model::WallTime now);

}  // namespace skep::address
