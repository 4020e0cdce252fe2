// A container in Docker's list and inspect formats.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

#include "daemon/agent/containers/containers.hpp"

namespace skep::api {

// "created", "running", "paused", "restarting", "exited", "removing", "dead".
std::string_view container_state(const agent::Container& container);
// "starting", "healthy", "unhealthy", or "none" without a check.
std::string_view container_health(const agent::Container& container);
// One row of the list.
std::string summary_to_json(const agent::Container& container, model::WallTime now);
std::string container_to_json(const agent::Container& container);

}  // namespace skep::api
