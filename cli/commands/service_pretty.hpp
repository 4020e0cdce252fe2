// Formats a service as the text of `service inspect --pretty`. Does no I/O.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "cli/json.hpp"
#include "core/base/time.hpp"

namespace skep::cli {

// Formats a service for `service inspect --pretty`. As in Docker, the text begins and ends with an
// empty line.
std::string pretty_service(const Json& service, model::WallTime now);

}  // namespace skep::cli
