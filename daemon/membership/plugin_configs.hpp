// Turns sections of skepd.toml into driver configurations. Shipped plugins and programs are found
// relative to the running skepd, so a build tree works like an installation.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "daemon/base/config.hpp"
#include "daemon/drivers/driver_set.hpp"

namespace skep::membership {

// The path of a program in skepd's own directory.
std::string sibling_program(const char* name);
// The path of a program in the shipped plugins' folder, where programs that drivers run are kept.
std::string program_among_plugins(const char* name);

// Converts a plugin's section of the configuration file. A relative path in it is resolved against
// the folder of the plugins that ship with skep.
drivers::PluginConfig plugin_config(const base::PluginSection& section);

// Where the drivers of the node called `node` run. Errors: invalid for an unknown log level.
Result<drivers::PluginEnvironment> plugin_environment(const base::Config& config, std::string node);

// The configuration of the adapter driver for the Docker volume plugin `name`.
drivers::PluginConfig docker_plugin_config(const std::string& name, const base::Config& config);

}  // namespace skep::membership
