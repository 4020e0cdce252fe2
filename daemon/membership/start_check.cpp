// Tries drivers in a helper process, as drivers::try_plugin() does.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/start_check.hpp"

#include <filesystem>

#include "core/base/text.hpp"
#include "daemon/drivers/driver_host.hpp"
#include "daemon/drivers/plugin.hpp"
#include "daemon/membership/plugin_configs.hpp"
#include "sdk/os/files.hpp"

namespace skep::membership {
namespace {

namespace asio = boost::asio;

// Blocks on the disk.
std::string signature_of(const drivers::PluginConfig& plugin) {
  std::string text =
      plugin.path + plugin.sha256.value_or("") + plugin.config + os::file_identity(plugin.path);
  std::error_code missing;
  text += std::to_string(
      std::filesystem::last_write_time(plugin.path, missing).time_since_epoch().count());
  if (plugin.isolation)
    text += *plugin.isolation == drivers::Isolation::process ? "process" : "in-process";
  for (const host::Place& place : host::places_of(plugin.path).value_or(std::vector<host::Place>()))
    text += place.verdict ? '+' : '-';
  return text;
}

asio::awaitable<Result<std::string>> try_one(drivers::PluginConfig plugin,
                                             const base::Config& config) {
  SKEP_CO_TRY_ASSIGN(const drivers::PluginEnvironment place, plugin_environment(config, "check"));
  const std::string subject = "plugin " + plugin.name;
  if (plugin.installed && !drivers::open_file(plugin))
    co_return fail(
        ErrorKind::invalid,
        subject + ": its file is damaged; `skep plugin reload` on this node downloads it again");
  const Result<drivers::PluginIdentity> tried =
      co_await drivers::try_plugin(std::move(plugin), place);
  if (!tried) co_return fail(tried.error().within(subject));
  co_return subject + " is " + tried->id + " " + tried->version;
}

}  // namespace

asio::awaitable<Status> check_drivers(base::Config config, std::function<void(std::string)> say) {
  std::string errors;
  const std::vector<drivers::PluginConfig> plugins =
      HeldPlugins::read(config.data_dir).all_configs(config);
  for (const drivers::PluginConfig& plugin : plugins) {
    const Result<std::string> line = co_await try_one(plugin, config);
    if (line) say(*line);
    if (!line) model::append_item(errors, "; ", line.error().message);
  }
  for (const auto& [name, section] : config.cluster_plugin_sections) {
    if (std::ranges::count(plugins, name, &drivers::PluginConfig::name) == 0)
      say(section ? "WARNING: [plugins." + name + "] has no path, and no such plugin is installed"
                  : "plugin " + name + " is disabled");
  }
  co_return errors.empty() ? Status() : fail(ErrorKind::invalid, errors);
}

asio::awaitable<void> StartCheck::update(const base::Config& config, HeldPlugins held) {
  std::vector<drivers::PluginConfig> plugins;
  std::map<std::string, Seen> seen;
  const std::function<Status()> look = [&]() -> Status {
    SKEP_TRY_ASSIGN(const base::Config fresh, base::load_config(config.path));
    plugins = held.all_configs(fresh);
    // An upgrade of skep replaces the shipped files, and they need the next skepd.
    for (const drivers::PluginConfig& one : plugins)
      seen[one.name].signature =
          one.shipped ? one.sha256.value_or("") + one.config : signature_of(one);
    return {};
  };
  if (const Status read = co_await disk_.run(look); !read) {
    error_ = read.error().message;
    co_return;
  }
  std::string first;
  for (const drivers::PluginConfig& plugin : plugins) {
    Seen& now = seen[plugin.name];
    if (!seen_) continue;
    if (const Seen before = (*seen_)[plugin.name]; before.signature == now.signature) {
      now = before;
    } else if (const Result<std::string> line = co_await try_one(plugin, config); !line) {
      now.error = line.error().message;
    }
    if (first.empty()) first = now.error;
  }
  seen_ = std::move(seen);
  error_ = std::move(first);
}

}  // namespace skep::membership
