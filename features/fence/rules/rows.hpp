// The planner module that gives each share's only writer a fence, and ends any fence whose nodes have changed.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/planner/module.hpp"

namespace skep::fence {

// `ids` must outlive the module.
std::unique_ptr<planner::Module> make_rows(model::IdSource& ids);

}  // namespace skep::fence
