// Docker volume plugins become drivers of this node, also while it runs.
//
// The directories are polled, because they may not exist yet and inotify can't watch those. A
// driver stays until skepd ends: a plugin whose socket is gone is usually just restarting, and may
// be owed an Unmount. Meanwhile its probe fails, which takes it out of the node's description.
// SPDX-License-Identifier: Apache-2.0
#include <boost/asio/use_awaitable.hpp>

#include "daemon/base/log.hpp"
#include "daemon/drivers/docker_plugins.hpp"
#include "daemon/node.hpp"

namespace skep {
namespace {

constexpr std::chrono::seconds kDiscoveryPeriod{1};
constexpr size_t kDockerPluginsMax = 32;  // each costs a process

}  // namespace

asio::awaitable<void> Node::discover_volume_plugins() {
  const std::set<std::string> names = drivers::find_docker_plugins(config_.volume_driver_dirs);
  for (const std::string& name : names) {
    // Each is tried once. A configured plugin of the same name has precedence.
    if (config_.plugins.contains(name) || !docker_plugins_.insert(name).second) continue;
    Result<drivers::VolumeDriver*> added =
        fail(ErrorKind::invalid, "there are more than " + std::to_string(kDockerPluginsMax));
    if (docker_plugins_.size() <= kDockerPluginsMax) {
      added = co_await drivers_->add_volume_driver(bridge_to(name, config_));
    }
    if (stopping_) co_return;
    if (!added) {
      base::log_error("node", "Docker plugin " + name + " is not used: " + added.error().message);
      continue;
    }
    base::log_info("node", "found the Docker plugin " + name);
    if (agent_) agent_->add_volume_driver({name, name, *added});
    probe_timer_.cancel();
    describe_again();
  }
}

asio::awaitable<void> Node::keep_discovering() {
  asio::steady_timer timer(loop_);
  while (!stopping_) {
    co_await discover_volume_plugins();
    timer.expires_after(kDiscoveryPeriod);
    co_await timer.async_wait(asio::use_awaitable);
  }
}

}  // namespace skep
