// The name by which drivers know this node: labels of containers, cgroups and bridges carry it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/model/result.hpp"

namespace skep::membership {

// What `file` holds; the first time `hostname`, which is then kept there. So a machine that is
// renamed still finds its containers. Blocks for a flush. Errors: internal, with the path.
Result<std::string> lasting_name(const std::string& file, const std::string& hostname);

}  // namespace skep::membership
