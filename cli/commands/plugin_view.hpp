// Formats a daemon's plugin list (GET /skep/v1/plugins) for display.
//
// The daemon reports three things that users see as one state: whether the driver's process is
// running (state), whether the driver says it can work here (probe), and whether it is temporarily
// disabled (breaker). `plugin_state` combines them, and adds the reason unless the driver is ready.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "cli/json.hpp"

namespace skep::cli {

// The plugin's state for users, such as "ready" or "not ready: the pool is offline".
std::string plugin_state(const Json& plugin);

// The plugin's kind, such as "volume", from its first interface other than skep.base; "-" if none.
std::string plugin_kind(const Json& plugin);

// Rows for `skep plugin ls` on a manager (Name, Version, Kind, Source, Nodes, State), from GET /skep/v1/drivers.
std::vector<Json> cluster_driver_rows(const Json& answer);
// Rows for `skep plugin ls` (Name, ID, Version, Kind, Isolation, State, Restarts), sorted by name.
// If there are several balancers, the one in use is marked.
std::vector<Json> plugin_rows(const Json& answer);

// The output of `skep plugin inspect NAME`, ending in a newline.
std::string plugin_page(const Json& plugin);

}  // namespace skep::cli
