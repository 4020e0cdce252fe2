// Carries a model::HttpsChange to the leader, as the feature's request. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/certificate.hpp"
#include "core/rules/features.hpp"

namespace skep::https {

// The write that makes the leader apply `change`.
model::FeatureRequest request_for(const model::HttpsChange& change);

// FeatureRules::apply. Errors: invalid if `data` is malformed; otherwise those of apply_change().
Status apply_request(store::Draft& draft, std::string_view data, model::IdSource& ids,
                     model::WallTime now);

}  // namespace skep::https
