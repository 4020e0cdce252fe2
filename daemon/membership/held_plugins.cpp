// Reads and writes the list of held plugins as JSON, and merges it with skepd.toml.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/held_plugins.hpp"

#include <nlohmann/json.hpp>

#include "core/base/text.hpp"
#include "daemon/base/log.hpp"
#include "daemon/membership/plugin_configs.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"

namespace skep::membership {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(HeldRelease, revision, version, image, settings, file)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(HeldPlugin, current, previous)

HeldPlugins HeldPlugins::read(std::string data_dir) {
  HeldPlugins held{std::move(data_dir)};
  const std::string path = held.folder() + ".json";
  const os::Result<std::string> text = os::read_file(path);
  if (!text && text.error().number == ENOENT) return held;
  try {
    held.by_name = parse_json(text.value_or("")).get<decltype(by_name)>();
  } catch (const nlohmann::json::exception&) {
    base::log_error("drivers",
                    path + " can't be read, so the cluster's plugins wait for a manager");
  }
  return held;
}

Status HeldPlugins::write() const {
  const std::string text =
      nlohmann::json(by_name).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  return or_error(ErrorKind::unavailable, os::replace_file(folder() + ".json", text));
}

drivers::PluginConfig HeldPlugins::config_of(const std::string& name, const HeldRelease& release,
                                             const base::Config& config) const {
  const auto own = config.cluster_plugin_sections.find(name);
  base::PluginSection section =
      own == config.cluster_plugin_sections.end() ? base::PluginSection{name} : own->second.value();
  nlohmann::json settings = parse_json(release.settings);
  const nlohmann::json overrides = parse_json(section.config_json);
  settings.merge_patch(overrides);
  section.config_json = settings.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  section.sha256 = model::split(release.file, ':').back();
  section.path = folder() + "/" + model::split(release.image, ':').back() + "/" + section.sha256;
  drivers::PluginConfig plugin = plugin_config(section);
  plugin.installed = true;
  plugin.is_overridden = !overrides.empty();
  return plugin;
}

std::vector<drivers::PluginConfig> HeldPlugins::all_configs(const base::Config& config) const {
  std::vector<drivers::PluginConfig> configs;
  for (const auto& [name, section] : config.plugins) configs.push_back(plugin_config(section));
  for (const auto& [name, plugin] : by_name) {
    if (name != model::kBalancerChoice && why_declined(config, name).empty())
      configs.push_back(config_of(name, plugin.current, config));
  }
  return configs;
}

std::vector<std::string> HeldPlugins::balancers(const base::Config& config) const {
  std::vector<std::string> names = config.balancers;
  const auto choice = by_name.find(model::kBalancerChoice);
  if (choice == by_name.end() || config.names_balancers) return names;
  std::erase(names, choice->second.current.version);
  names.insert(names.begin(), choice->second.current.version);
  return names;
}

std::string why_declined(const base::Config& config, const std::string& name) {
  if (name == model::kBalancerChoice)
    return config.names_balancers ? "its skepd.toml has a list of balancers" : "";
  if (config.plugins.contains(name)) return "its skepd.toml names a file of its own";
  if (!config.cluster_plugins) return "its skepd.toml has cluster_plugins = false";
  const auto own = config.cluster_plugin_sections.find(name);
  return own != config.cluster_plugin_sections.end() && !own->second ? "its skepd.toml disables it"
                                                                     : "";
}

}  // namespace skep::membership
