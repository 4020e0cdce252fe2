// Writes a running stack as a Compose file, the reverse of translate.hpp. Pure; any thread.
//
// Secrets become external, because the API never shows their data. So do configs that aren't text.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "compose/tree.hpp"

namespace skep::compose {

// Returns the file's text. `objects` has the lists "services" and "configs" of the stack, and all
// "networks", as the API gives them. Errors: invalid, if they have an unexpected shape.
Result<std::string> export_stack(const std::string& name, const Json& objects);

}  // namespace skep::compose
