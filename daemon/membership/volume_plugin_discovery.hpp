// Registers Docker volume plugins as drivers, including plugins that appear at runtime.
//
// The directories are polled, because inotify can't watch ones that don't exist yet. A driver stays
// until skepd exits: a plugin whose socket is gone is usually just restarting, and may still need
// an Unmount. Meanwhile its probe fails, which removes it from the node's description.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <functional>
#include <set>
#include <string>

#include "daemon/base/config.hpp"
#include "daemon/drivers/driver_set.hpp"

namespace skep::membership {

namespace asio = boost::asio;

class VolumePluginDiscovery {
 public:
  using AddDriver =
      std::function<asio::awaitable<Result<drivers::VolumeDriver*>>(drivers::PluginConfig)>;
  using OnAdded = std::function<void(const std::string& name, drivers::VolumeDriver* driver)>;

  VolumePluginDiscovery(const base::Config& config, AddDriver add_driver, OnAdded on_added);

  // Adds a driver for each plugin that is new since the last scan.
  asio::awaitable<void> scan();
  // Scans periodically until stop().
  asio::awaitable<void> run();
  void stop() { stopping_ = true; }
  // True even if the plugin's driver could not be added.
  bool has_found(const std::string& name) const { return found_.contains(name); }

 private:
  const base::Config& config_;
  AddDriver add_driver_;
  OnAdded on_added_;
  std::set<std::string> found_;
  bool stopping_ = false;
};

}  // namespace skep::membership
