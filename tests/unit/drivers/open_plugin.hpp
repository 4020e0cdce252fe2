// Starts one plugin without a DriverSet, and waits until it is up, lost or rejected.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/drivers/plugin.hpp"

namespace skep::test {

inline boost::asio::awaitable<Result<std::unique_ptr<drivers::Plugin>>> open_plugin(
    drivers::PluginConfig config, drivers::PluginEnvironment place,
    std::function<void()> changed = {}) {
  SKEP_CO_TRY_ASSIGN(
      std::unique_ptr<drivers::Plugin> plugin,
      co_await drivers::Plugin::begin(std::move(config), std::move(place), std::move(changed)));
  SKEP_CO_TRY(co_await plugin->await_first_start());
  co_return plugin;
}

}  // namespace skep::test
