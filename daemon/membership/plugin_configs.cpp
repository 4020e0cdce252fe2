// Finds the shipped plugins and programs, and configures drivers. Paths are resolved from
// /proc/self/exe.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/plugin_configs.hpp"

#include <filesystem>

#include "core/base/text.hpp"
#include "core/rules/plugins.hpp"
#include "daemon/drivers/docker_plugins.hpp"
#include "daemon/drivers/plugin_log.hpp"

namespace skep::membership {
namespace {

namespace fs = std::filesystem;

fs::path own_program() {
  std::error_code error;
  return fs::read_symlink("/proc/self/exe", error);
}

// The folder of the shipped plugins, relative to the running program: bin/../lib/skep/plugins.
fs::path shipped_plugins() {
  std::error_code error;
  const fs::path beside = own_program().parent_path().parent_path();
  const fs::path installed = beside / "lib" / "skep" / "plugins";
  return fs::exists(installed, error) ? installed : beside / "plugins";
}

}  // namespace

// skepd's other programs are installed beside skepd.
std::string sibling_program(const char* name) {
  return (own_program().parent_path() / name).string();
}

std::string program_among_plugins(const char* name) {
  return (shipped_plugins() / name).string();
}

drivers::PluginConfig plugin_config(const base::PluginSection& section) {
  drivers::PluginConfig plugin;
  plugin.name = section.name;
  const fs::path shipped = shipped_plugins();
  const fs::path path =
      fs::path(section.path).is_absolute() ? fs::path(section.path) : shipped / section.path;
  plugin.path = path.string();
  std::error_code error;
  // To count as shipped with skep, a plugin must also have a known file name, because third parties
  // install their drivers in the same folder.
  plugin.shipped = fs::equivalent(path.parent_path(), shipped, error) &&
                   model::is_among(path.stem().string(), model::kShippedDrivers);
  if (!section.sha256.empty()) plugin.sha256 = section.sha256;
  plugin.config = section.config_json;
  if (section.isolation == "process") plugin.isolation = drivers::Isolation::process;
  if (section.isolation == "in-process") plugin.isolation = drivers::Isolation::in_process;
  plugin.debug = section.debug;
  plugin.limits.memory_bytes = section.memory_bytes;
  plugin.limits.open_files = section.open_files;
  return plugin;
}

Result<drivers::PluginEnvironment> plugin_environment(const base::Config& config,
                                                      std::string node) {
  SKEP_TRY_ASSIGN(const int32_t level, drivers::log_level_of(config.log_level));
  return drivers::PluginEnvironment{config.run_dir, config.data_dir, std::move(node),
                                    sibling_program("skep-plugin-host"), level};
}

drivers::PluginConfig docker_plugin_config(const std::string& name, const base::Config& config) {
  const auto own = config.volume_drivers.find(name);
  base::PluginSection section;
  section.name = name;
  section.path = std::string(drivers::kDockerVolumeBridge) + ".so";
  section.config_json = drivers::bridge_config(
      name, config.volume_driver_dirs, own == config.volume_drivers.end() ? "{}" : own->second);
  return plugin_config(section);
}

}  // namespace skep::membership
