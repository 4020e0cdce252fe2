// Promotion without a person: its labels, when it is possible, and the fence that it needs (core/data/fences.hpp).
// Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/data/fences.hpp"
#include "features/standby/rules/sets.hpp"

namespace skep::standby {

// Service label: Promotes the [standby copy](standby.md#without-a-person) once its replica's node has been silent for
// this long, from 10s to 24h. What was written after the last copy is then missing.
// Example: skep.standby.promote-after=1m
inline constexpr std::string_view kPromoteAfterLabel = "skep.standby.promote-after";
// Service label: A copy that is further behind than this is promoted only by a person. The default is the period of
// `skep.standby` plus 5 minutes.
// Example: skep.standby.max-loss=1m
inline constexpr std::string_view kMaxLossLabel = "skep.standby.max-loss";
// Service label: How often in 24 hours a replica is promoted without a person, from 1 to 100. The default is 2.
// Example: skep.standby.promotions-per-day=5
inline constexpr std::string_view kPromotionsLabel = "skep.standby.promotions-per-day";
inline constexpr std::chrono::hours kPromotionsCountedFor{24};
inline constexpr std::chrono::hours kPromotionShownFor{7 * 24};

// Checks a spec with any of these labels. Errors: invalid.
Status validate_automatic(const model::ServiceSpec& spec);
// See FeatureRules::admit_service. Refuses the label for a service that could write past its gate.
Status admit_automatic(const store::View& view, const model::ServiceSpec& spec,
                       const std::set<std::string>& changing);

// Whether a service of the set has kPromoteAfterLabel.
bool is_automatic(const store::View& view, const Set& set);
data::FenceRow fence_of(const store::View& view, const Set& set);
// Why it wouldn't be promoted without a person, whatever its fence says; or "". Requires: is_automatic().
std::string why_manual(const store::View& view, const Set& set, model::WallTime now);
// Errors: conflict unless the old replica is known to be silent, and all else allows it too.
Status check_released(const store::View& view, const Set& set, model::WallTime now);

// Begins, changes or lifts the set's fence, as its labels and its copy say.
void keep_fence(store::Draft& draft, const Set& set, model::IdSource& ids, model::WallTime now);
// Ends a fence of volumes that are no set on its node any more. Returns that set otherwise.
std::optional<Set> follow_fence(store::Draft& draft, const model::Fence& fence);

}  // namespace skep::standby
