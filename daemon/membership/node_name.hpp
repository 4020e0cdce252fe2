// The name that drivers use for this node. It appears in container labels, cgroups and bridges.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/model/result.hpp"

namespace skep::membership {

// Returns the name stored in `file`, storing `hostname` there on first use, so a renamed machine
// still finds its containers. Blocks for a flush. Errors: internal, with the path.
Result<std::string> persistent_name(const std::string& file, const std::string& hostname);

}  // namespace skep::membership
