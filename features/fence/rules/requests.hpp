// The write that takes a fence to its next phase (orders.hpp). Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/fence.hpp"
#include "core/rules/features.hpp"

namespace skep::fence {

model::FeatureRequest request_for(const model::FenceChange& change);
// See FeatureRules::apply.
Status apply_request(store::Draft& draft, std::string_view data, model::IdSource& ids,
                     model::WallTime now);

}  // namespace skep::fence
