// One scan of the plugin directories, and the loop that repeats it.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/volume_plugin_discovery.hpp"

#include <chrono>
#include <utility>

#include "daemon/base/async/sleep.hpp"
#include "daemon/base/log.hpp"
#include "daemon/drivers/docker_plugins.hpp"
#include "daemon/membership/plugin_configs.hpp"

namespace skep::membership {
namespace {

constexpr std::chrono::seconds kDiscoveryPeriod{1};
constexpr size_t kDockerPluginsMax = 32;  // each costs a process

}  // namespace

VolumePluginDiscovery::VolumePluginDiscovery(const base::Config& config, AddDriver add_driver,
                                             OnAdded on_added)
    : config_(config), add_driver_(std::move(add_driver)), on_added_(std::move(on_added)) {}

asio::awaitable<void> VolumePluginDiscovery::scan() {
  const std::set<std::string> names = drivers::find_docker_plugins(config_.volume_driver_dirs);
  for (const std::string& name : names) {
    // Each is tried once. A configured plugin of the same name has precedence.
    if (config_.plugins.contains(name) || !found_.insert(name).second) continue;
    Result<drivers::VolumeDriver*> added =
        fail(ErrorKind::invalid, "there are more than " + std::to_string(kDockerPluginsMax));
    if (found_.size() <= kDockerPluginsMax) {
      added = co_await add_driver_(docker_plugin_config(name, config_));
    }
    if (stopping_) co_return;
    if (!added) {
      base::log_error("node", "Docker plugin " + name + " is not used: " + added.error().message);
      continue;
    }
    base::log_info("node", "found the Docker plugin " + name);
    on_added_(name, *added);
  }
}

asio::awaitable<void> VolumePluginDiscovery::run() {
  while (!stopping_) {
    co_await scan();
    co_await async::sleep_for(kDiscoveryPeriod);
  }
}

}  // namespace skep::membership
