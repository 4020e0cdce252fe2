// The planner module that keeps each address on fit nodes, and runs its jobs.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/planner/module.hpp"

namespace skep::address {

std::unique_ptr<planner::Module> make_keeper(model::IdSource& ids);

}  // namespace skep::address
