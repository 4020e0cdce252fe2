// The planner module that keeps one standby row for each volume that should have a standby, and the sets' fences.
//
// A row is *dormant* while its replica is scaled down or its service is removed, and its copy is kept up
// to date as before. It is *retired* when the label is removed, or the volume is no longer mounted or is
// forgotten. Its copies are then deleted, unless they may be all that is left of the data.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/planner/module.hpp"

namespace skep::standby {

// Stores the row, and lists its copies with its data, where the rest of skep sees them.
void save(store::Draft& draft, model::Standby row);

// `ids` must outlive the module.
std::unique_ptr<planner::Module> make_rows(model::IdSource& ids);

}  // namespace skep::standby
