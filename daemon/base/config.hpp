// Parses skepd.toml, the daemon's configuration. It is read at startup and on a plugin reload.
//
// An error is reported with file, line and key, and prevents startup, because silently ignored keys
// lead to inconsistent clusters. Plugin sections aren't interpreted here. They become JSON, which
// is validated against the plugin's schema when the plugin starts.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "core/images/removal.hpp"
#include "core/model/bridge_pools.hpp"

namespace skep::base {

struct PluginSection {
  std::string name;
  std::string path;    // absolute, or relative to the shipped plugins' folder
  std::string sha256;  // empty: not pinned
  std::string config_json = "{}";
  // Whether the plugin runs in the daemon's process. By default only the shipped runtime, network
  // and balancer drivers do.
  std::string isolation;  // "process", "in-process" or empty
  bool debug = false;     // mapped from its path, so that a debugger finds symbols
  // Limits for the plugin's process.
  int64_t memory_bytes = int64_t{512} << 20;  // 0: none
  int64_t open_files = 1024;
};

// Where `skep ui` serves the web page. The last three fields are for TLS: all of them are set, or
// none.
struct UiSection {
  std::string listen = "127.0.0.1:7537";
  std::string certificate;  // the path of a PEM file
  std::string key;          // the path of a PEM file
  std::vector<std::string> names;
};

struct Config {
  std::string path;  // the file it was read from; empty: none
  std::string data_dir = "/var/lib/skep";
  std::string run_dir = "/run/skep";
  std::string hostname;    // empty: the machine's
  std::string api_socket;  // empty: RUN_DIR/skep.sock
  std::string api_group = "skep";
  std::string api_listen;              // "0.0.0.0:2376"; empty: as the cluster wants; or "off"
  std::vector<std::string> api_names;  // the host names under which users reach the API
  std::string metrics_listen;          // "0.0.0.0:9323"; empty: as the cluster wants; or "off"
  std::string log_level = "info";      // debug, info, warning, error
  std::map<std::string, std::string> engine_labels;
  std::vector<std::string> generic_resources;  // valid for model::parse_node_resources()
  std::vector<std::string> services_may_use;   // some of model::kHostGrants
  // The address ranges from which user-defined bridge networks get their subnets.
  std::vector<model::Cidr> bridge_pools = model::default_bridge_pools();
  std::map<std::string, PluginSection> plugins;  // by name
  // Whether this node loads the plugins of `skep plugin install`.
  bool cluster_plugins = true;
  // The sections without a path, which are about such a plugin, by name. One that isn't enabled has no value.
  std::map<std::string, std::optional<PluginSection>> cluster_plugin_sections;
  // Directories searched for Docker volume plugins.
  std::vector<std::string> volume_driver_dirs = {"/run/docker/plugins", "/etc/docker/plugins",
                                                 "/usr/lib/docker/plugins"};
  // The volume drivers whose volumes count as shared, whatever scope they report.
  std::vector<std::string> shared_volume_drivers;
  std::map<std::string, std::string> volume_drivers;  // each plugin's settings as JSON
  // The names of the balancer plugins, in the order in which they are tried.
  std::vector<std::string> balancers;
  bool names_balancers = false;  // the file has that list, so the cluster's choice doesn't count
  // Maps each driver name for `docker network create -d NAME` to the plugin that implements it.
  // Each value is a key of `plugins`.
  std::map<std::string, std::string> network_drivers;
  images::DiskLimits disk_limits;
  UiSection ui;

  // The path of the read-only API socket for tasks. It is the only file in its folder.
  std::string read_api_socket() const { return run_dir + "/api/read.sock"; }
};

// The configuration of a fresh installation: containerd and the node-local bridge.
Config default_config();

// Reads the configuration file `path`. If `path` is empty, reads /etc/skep/skepd.toml, or returns
// the defaults if that file doesn't exist.
Result<Config> load_config(const std::string& path);
// Parses configuration text. `origin` is the file name used in error messages.
Result<Config> parse_config(std::string_view text, std::string_view origin);

// Returns a skepd.toml with every key, its default and a comment. It parses to default_config().
std::string default_config_text();

}  // namespace skep::base
