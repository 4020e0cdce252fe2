// Converts a running stack to a Compose file, the reverse of translate.hpp. No I/O; any thread.
//
// Secrets are marked `external`, because the API never returns their data. So are binary configs.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "compose/tree.hpp"

namespace skep::compose {

// Returns the file's text. `objects` has the lists "services" and "configs" of the stack, and all
// "networks", as the API gives them. Errors: invalid, if they have an unexpected shape.
Result<std::string> export_stack(const std::string& name, const Json& objects);

}  // namespace skep::compose
