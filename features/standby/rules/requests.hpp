// The writes to standby rows: a user's wish to move a set, and the begin and the end of a job (jobs.hpp).
// Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/rules/features.hpp"
#include "features/standby/rules/sets.hpp"

namespace skep::standby {

// Asks for a move to `node`. The set's own node calls a move off, and has a failed job tried again now.
model::StandbyChange wish_for(const Set& set, model::NodeId node);

model::FeatureRequest request_for(const model::StandbyChange& change);
// See FeatureRules::apply. Errors: conflict if the rows have changed, or the job may not end in success
// any more; those of check_move().
Status apply_request(store::Draft& draft, std::string_view data, model::IdSource& ids,
                     model::WallTime now);

}  // namespace skep::standby
