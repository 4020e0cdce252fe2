// The releases of the cluster's plugins that this node has on its disk, and how skepd.toml overrides them.
//
// A node starts its drivers from these, before it has heard from a manager. For each plugin it holds the release
// that it runs and the one before. The list is DATA/installed-plugins.json, which has the settings and is readable
// only by root. The files are in DATA/installed-plugins, laid out like stored images.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>

#include "core/model/plugins.hpp"
#include "daemon/base/config.hpp"
#include "daemon/drivers/plugin_config.hpp"

namespace skep::membership {

// A model::PluginRelease with this node's file.
struct HeldRelease {
  uint64_t revision = 0;  // 0: no release is held
  std::string version{}, image{}, settings{};
  std::string file{};  // its digest
  bool operator==(const HeldRelease&) const = default;
};

struct HeldPlugin {
  HeldRelease current{}, previous{};
  bool operator==(const HeldPlugin&) const = default;
};

// Blocks on the disk where it says so, and may be used on any thread.
struct HeldPlugins {
  // Reads the list. A damaged one is logged and counts as empty, because the managers send it again.
  static HeldPlugins read(std::string data_dir);
  // Writes the list, and syncs it.
  Status write() const;
  std::string folder() const { return data_dir + "/installed-plugins"; }

  // The configuration with which the plugin `name` runs `release`. Requires: why_declined() is empty.
  drivers::PluginConfig config_of(const std::string& name, const HeldRelease& release,
                                  const base::Config& config) const;
  // The configurations of the drivers that the node starts with: those of `config`, and these.
  std::vector<drivers::PluginConfig> all_configs(const base::Config& config) const;
  // The balancers to try, in order.
  std::vector<std::string> balancers(const base::Config& config) const;

  std::string data_dir;
  std::map<std::string, HeldPlugin> by_name{};  // also model::kBalancerChoice
};

// Why `config` keeps the cluster's plugin `name` from this node; empty if it doesn't.
std::string why_declined(const base::Config& config, const std::string& name);

}  // namespace skep::membership
