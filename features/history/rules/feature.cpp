// The history only looks on, so it adds nothing to the core.
// SPDX-License-Identifier: Apache-2.0
#include "features/history/feature.hpp"

#include "core/rules/features.hpp"

namespace skep::history {

constinit const model::FeatureRules kRules = {.name = "history"};

}  // namespace skep::history
