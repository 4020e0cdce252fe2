// Parses TOML into a Config. Unknown keys are rejected with their location.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/base/config.hpp"

#include <fmt/core.h>
#include <toml++/toml.h>
#include <algorithm>
#include <array>
#include <filesystem>
#include <initializer_list>
#include <optional>
#include <sstream>
#include <vector>

#include "core/base/text.hpp"
#include "core/rules/generic_resources.hpp"
#include "core/rules/host_grants.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/plugins.hpp"
#include "lib/host/limits.hpp"
#include "sdk/os/files.hpp"

namespace skep::base {
namespace {

constexpr const char* kDefaultPath = "/etc/skep/skepd.toml";

// An error that names the file and the line of `node`.
tl::unexpected<Error> error_at(std::string_view origin, const toml::node& node,
                               const std::string& message) {
  return fail(ErrorKind::invalid,
              fmt::format("{}:{}: {}", origin, node.source().begin.line, message));
}

// Parses a size such as "512m" into bytes. Returns 0 for "none".
std::optional<int64_t> parse_size(std::string_view word) {
  if (word == "none") return 0;
  std::string_view unit = word;
  const int64_t number = model::take_number<int64_t>(unit).value_or(0);
  int shift = -1;
  if (unit == "k") shift = 10;
  if (unit == "m") shift = 20;
  if (unit == "g") shift = 30;
  if (shift < 0 || number < 1 || number >= (int64_t{1} << 30)) {
    return std::nullopt;
  }
  return number << shift;
}

// Reads one table: consumes the known keys and then rejects the rest.
class Section {
 public:
  Section(const toml::table& table, std::string path, std::string_view origin)
      : table_(table), path_(std::move(path)), origin_(origin) {}

  Status text(std::string_view key, std::string& out) { return scalar(key, "a string", out); }
  Status flag(std::string_view key, bool& out) { return scalar(key, "true or false", out); }

  Status count(std::string_view key, int64_t least, int64_t& out) {
    const std::string expected = fmt::format("a number from {} on", least);
    SKEP_TRY(scalar(key, expected, out));
    if (table_.contains(key) && out < least) return must_be(key, *table_.get(key), expected);
    return {};
  }

  // Reads a size such as "512m", "4g" or "none". `least` is in bytes, and a multiple of 1 MiB.
  Status size(std::string_view key, int64_t least, int64_t& out) {
    std::string word;
    SKEP_TRY(text(key, word));
    if (word.empty()) return {};
    const std::optional<int64_t> bytes = parse_size(word);
    const toml::node& node = *table_.get(key);
    if (!bytes) return must_be(key, node, R"(a size such as "512m" or "4g", or "none")");
    if (*bytes != 0 && *bytes < least) {
      return must_be(key, node,
                     fmt::format(R"("{}m" at least, or a driver's process can't start; got "{}")",
                                 least >> 20, word));
    }
    out = *bytes;
    return {};
  }

  Status texts(std::string_view key, std::vector<std::string>& out) {
    const toml::node* node = consume(key);
    if (!node) return {};
    if (!node->is_array()) return must_be(key, *node, "a list of strings");
    for (const toml::node& value : *node->as_array()) {
      if (!value.is_string()) return must_be(key, value, "a list of strings");
      out.push_back(value.as_string()->get());
    }
    return {};
  }

  Result<const toml::table*> table(std::string_view key) {
    const toml::node* node = consume(key);
    if (!node) return nullptr;
    if (const toml::table* inner = node->as_table()) return inner;
    return must_be(key, *node, "a table");
  }

  Status nothing_else() const {
    for (const auto& [key, node] : table_) {
      if (std::find(known_.begin(), known_.end(), key.str()) == known_.end()) {
        return error_at(origin_, node,
                        "unknown key '" + name(key.str()) +
                            "'; `skepd --print-default-config` shows the known keys");
      }
    }
    return {};
  }

 private:
  // Marks the key as known. Returns its value, or null if the table lacks it.
  const toml::node* consume(std::string_view key) {
    known_.push_back(key);
    return table_.get(key);
  }

  template <class Value>
  Status scalar(std::string_view key, const std::string& expected, Value& out) {
    const toml::node* node = consume(key);
    if (!node) return {};
    const auto* value = node->as<Value>();
    if (!value) return must_be(key, *node, expected);
    out = value->get();
    return {};
  }

  tl::unexpected<Error> must_be(std::string_view key, const toml::node& node,
                                const std::string& expected) const {
    return error_at(origin_, node, "'" + name(key) + "' must be " + expected);
  }

  std::string name(std::string_view key) const {
    return path_.empty() ? std::string(key) : path_ + "." + std::string(key);
  }

  const toml::table& table_;
  std::string path_;
  std::string_view origin_;
  std::vector<std::string_view> known_;
};

Status read_limits(const toml::table& table, std::string path, std::string_view origin,
                   PluginSection& plugin) {
  Section section(table, std::move(path), origin);
  SKEP_TRY(section.size("memory", host::kMemoryMin, plugin.memory_bytes));
  SKEP_TRY(section.count("open_files", host::kOpenFilesMin, plugin.open_files));
  return section.nothing_else();
}

Status read_plugins(const toml::table& table, std::string_view origin, Config& config) {
  for (const auto& [key, node] : table) {
    const std::string path = "plugins." + std::string(key.str());
    const toml::table* section_table = node.as_table();
    if (!section_table) return error_at(origin, node, "'" + path + "' must be a table");
    Section section(*section_table, path, origin);
    PluginSection plugin;
    plugin.name = key.str();
    if (!model::is_plugin_name(plugin.name)) {
      return error_at(origin, node,
                      "a plugin's name must be 1 to 63 characters of a-z, 0-9 and '-', and begin "
                      "with a letter or digit; got '" +
                          plugin.name + "'");
    }
    // A default driver's section needs no path.
    if (config.plugins.contains(plugin.name)) plugin = config.plugins.at(plugin.name);
    bool enabled = true;
    SKEP_TRY(section.flag("enabled", enabled));
    SKEP_TRY(section.text("path", plugin.path));
    SKEP_TRY(section.text("sha256", plugin.sha256));
    SKEP_TRY(section.text("isolation", plugin.isolation));
    SKEP_TRY(section.flag("debug", plugin.debug));
    SKEP_TRY_ASSIGN(const toml::table* own, section.table("config"));
    SKEP_TRY_ASSIGN(const toml::table* limits, section.table("limits"));
    SKEP_TRY(section.nothing_else());
    if (!plugin.isolation.empty() && plugin.isolation != "process" &&
        plugin.isolation != "in-process") {
      return error_at(
          origin, *section_table->get("isolation"),
          "'" + path + ".isolation' must be process or in-process, not '" + plugin.isolation + "'");
    }
    if (limits) SKEP_TRY(read_limits(*limits, path + ".limits", origin, plugin));
    const bool needs_path = !plugin.sha256.empty() || !plugin.isolation.empty() ||
                            model::is_among(plugin.name, model::kShippedDrivers);
    if (plugin.path.empty() && needs_path)
      return error_at(origin, node, "'" + path + ".path' is missing");
    if (own) {
      std::ostringstream json;
      json << toml::json_formatter{*own};
      plugin.config_json = json.str();
    }
    if (enabled && plugin.path.empty()) {
      config.cluster_plugin_sections[plugin.name] = plugin;
    } else if (enabled) {
      config.plugins[plugin.name] = std::move(plugin);
    } else {
      config.cluster_plugin_sections[plugin.name].reset();
      config.plugins.erase(plugin.name);
      std::erase(config.balancers, plugin.name);
    }
  }
  return {};
}

// Reads [volume_drivers]. The driver validates these settings too, but it may start long after
// skepd, so errors are caught here first.
Status read_volume_drivers(const toml::table& table, std::string_view origin, Config& config) {
  for (const auto& [key, node] : table) {
    const std::string path = "volume_drivers." + std::string(key.str());
    if (!node.is_table()) return error_at(origin, node, "'" + path + "' must be a table");
    Section section(*node.as_table(), path, origin);
    std::vector<std::string> allowed;
    int64_t timeout_ms = 0;
    bool single_node = false;
    bool preempt = false;
    SKEP_TRY(section.flag("single_node", single_node));
    SKEP_TRY(section.flag("preempt", preempt));
    if (preempt && !single_node) {
      return error_at(origin, node, "'" + path + ".preempt' needs single_node = true");
    }
    SKEP_TRY(section.texts("allowed_options", allowed));
    SKEP_TRY(section.count("timeout_ms", 1, timeout_ms));
    SKEP_TRY_ASSIGN(const toml::table* options, section.table("options"));
    SKEP_TRY(section.nothing_else());
    if (options && !options->empty() && !options->is_homogeneous(toml::node_type::string)) {
      return error_at(origin, *options, "the values of '" + path + ".options' must be strings");
    }
    std::ostringstream json;
    json << toml::json_formatter{node};
    config.volume_drivers[std::string(key.str())] = json.str();
  }
  return {};
}

Status read_images(const toml::table& table, std::string_view origin, images::DiskLimits& limits) {
  Section section(table, "images", origin);
  SKEP_TRY(section.count("remove_above_percent", 0, limits.remove_above_percent));
  SKEP_TRY(section.count("remove_until_percent", 0, limits.remove_until_percent));
  SKEP_TRY(section.size("full_below", 0, limits.full_below_bytes));
  if (limits.remove_above_percent > 100 ||
      limits.remove_until_percent > limits.remove_above_percent) {
    return error_at(
        origin, table,
        "'images.remove_above_percent' must be from 'images.remove_until_percent' to 100");
  }
  return section.nothing_else();
}

Status read_ui(const toml::table& table, std::string_view origin, UiSection& ui) {
  Section section(table, "ui", origin);
  SKEP_TRY(section.text("listen", ui.listen));
  SKEP_TRY(section.text("certificate", ui.certificate));
  SKEP_TRY(section.text("key", ui.key));
  SKEP_TRY(section.texts("names", ui.names));
  SKEP_TRY(section.nothing_else());
  if (ui.key.empty() == ui.certificate.empty() && ui.key.empty() == ui.names.empty()) return {};
  return error_at(origin, table, "TLS needs all of 'ui.certificate', 'ui.key' and 'ui.names'");
}

Status read_labels(const toml::table& table, std::string_view origin, Config& config) {
  Section section(table, "labels", origin);
  for (const auto& [key, node] : table)
    SKEP_TRY(section.text(key.str(), config.engine_labels[std::string(key.str())]));
  return {};
}

// Adds the load balancer plugins that ship with skep. They are loaded even if the configuration
// doesn't list them, for two reasons. A reloaded configuration may switch to one of them. And a
// balancer that is no longer listed must still remove the state that it left in the kernel. An
// unused balancer creates nothing.
void add_shipped_balancers(Config& config) {
  config.balancers = {"lb-ebpf", "lb-ipvs"};
  for (const std::string& name : config.balancers) {
    config.plugins.try_emplace(name, PluginSection{name, name + ".so"});
  }
}

// Sets the list of balancers. Each entry is a plugin's name, with or without "lb-".
Status name_balancers(const std::vector<std::string>& words, Config& config) {
  if (words.empty()) return {};
  config.names_balancers = true;
  config.balancers.clear();
  const auto has_section = [&](const std::string& name) {
    const auto other = config.cluster_plugin_sections.find(name);
    return config.plugins.contains(name) ||
           (other != config.cluster_plugin_sections.end() && other->second);
  };
  for (const std::string& word : words) {
    const std::string name = has_section(word) ? word : "lb-" + word;
    if (!has_section(name)) {
      return fail(ErrorKind::invalid,
                  "names '" + word +
                      "', which is disabled, or is not ebpf or ipvs and has no [plugins." + word +
                      "]");
    }
    config.balancers.push_back(name);
  }
  return {};
}

// Maps the default network driver names, such as "overlay", to the plugins that ship with skep.
// Leaves out a name if its plugin isn't configured.
void name_shipped_network_drivers(Config& config) {
  config.network_drivers = {{"bridge", "net-bridge"},
                            {"overlay", "net-vxlan"},
                            {"macvlan", "net-cni"},
                            {"ipvlan", "net-cni"}};
  std::erase_if(config.network_drivers,
                [&](const auto& one) { return !config.plugins.contains(one.second); });
}

Status read_network_drivers(const toml::table& table, std::string_view origin, Config& config) {
  Section section(table, "network_drivers", origin);
  for (const auto& [key, node] : table) {
    const std::string name(key.str());
    if (!model::is_plugin_name(name) || model::is_among(name, "host null")) {
      return error_at(origin, node,
                      "a network driver's name consists of a-z, 0-9 and '-', and can't be host or "
                      "null; got '" +
                          name + "'");
    }
    std::string& plugin = config.network_drivers[name];
    SKEP_TRY(section.text(key.str(), plugin));
    if (!config.plugins.contains(plugin)) {
      return error_at(
          origin, node,
          fmt::format("'network_drivers.{}' needs a section [plugins.{}]", name, plugin));
    }
  }
  for (const auto& [name, plugin] : config.network_drivers) {
    if (!model::is_among(name, "bridge overlay")) continue;
    for (const auto& [other, same] : config.network_drivers) {
      if (other == name || same != plugin) continue;
      return error_at(origin, table,
                      fmt::format("the plugin {} serves '{}', so it can't serve '{}' too", plugin,
                                  name, other));
    }
  }
  return {};
}

// Reads which plugins are loaded, and which of them are the balancers and network drivers.
Status read_drivers(Section& top, const toml::table& root, std::string_view origin,
                    Config& config) {
  SKEP_TRY_ASSIGN(const toml::table* plugins, top.table("plugins"));
  if (plugins) SKEP_TRY(read_plugins(*plugins, origin, config));
  SKEP_TRY(top.flag("cluster_plugins", config.cluster_plugins));
  std::vector<std::string> balancers;
  SKEP_TRY(top.texts("balancers", balancers));
  if (const toml::node* line = root.get("balancers")) {
    const Status named = name_balancers(balancers, config);
    if (!named) return error_at(origin, *line, "'balancers' " + named.error().message);
  }
  name_shipped_network_drivers(config);
  SKEP_TRY_ASSIGN(const toml::table* names, top.table("network_drivers"));
  return names ? read_network_drivers(*names, origin, config) : Status();
}

Status read_bridge_pools(Section& top, const toml::table& root, std::string_view origin,
                         Config& config) {
  std::vector<std::string> pools;
  SKEP_TRY(top.texts("bridge_pools", pools));
  if (root.contains("bridge_pools")) config.bridge_pools.clear();
  for (const std::string& text : pools) {
    const Result<model::Cidr> pool = model::parse_pool(text, /*subnet_size=*/24);
    if (!pool) {
      return error_at(origin, *root.get("bridge_pools"),
                      "'bridge_pools': '" + text + "' is not a usable IPv4 subnet of /24 or wider");
    }
    config.bridge_pools.push_back(*pool);
  }
  return {};
}

Status read(const toml::table& root, std::string_view origin, Config& config) {
  Section top(root, "", origin);
  SKEP_TRY(top.text("data_dir", config.data_dir));
  SKEP_TRY(top.text("run_dir", config.run_dir));
  SKEP_TRY(top.text("hostname", config.hostname));
  SKEP_TRY(top.texts("generic_resources", config.generic_resources));
  if (const auto declared = model::parse_node_resources(config.generic_resources); !declared) {
    return error_at(origin, *root.get("generic_resources"),
                    "'generic_resources': " + declared.error().message);
  }
  SKEP_TRY(top.texts("services_may_use", config.services_may_use));
  for (const std::string& grant : config.services_may_use) {
    if (std::ranges::count(model::kHostGrants, grant) > 0) continue;
    return error_at(origin, *root.get("services_may_use"),
                    "'services_may_use': '" + grant + "' is not devices, privileged or host-pid");
  }
  SKEP_TRY(read_bridge_pools(top, root, origin, config));
  SKEP_TRY(read_drivers(top, root, origin, config));
  SKEP_TRY_ASSIGN(const toml::table* api, top.table("api"));
  SKEP_TRY_ASSIGN(const toml::table* metrics, top.table("metrics"));
  SKEP_TRY_ASSIGN(const toml::table* log, top.table("log"));
  SKEP_TRY_ASSIGN(const toml::table* labels, top.table("labels"));
  if (root.contains("volume_driver_dirs")) config.volume_driver_dirs.clear();
  SKEP_TRY(top.texts("volume_driver_dirs", config.volume_driver_dirs));
  SKEP_TRY(top.texts("shared_volume_drivers", config.shared_volume_drivers));
  SKEP_TRY_ASSIGN(const toml::table* volume_drivers, top.table("volume_drivers"));
  SKEP_TRY_ASSIGN(const toml::table* disk, top.table("images"));
  SKEP_TRY_ASSIGN(const toml::table* ui, top.table("ui"));
  SKEP_TRY(top.nothing_else());
  if (ui) SKEP_TRY(read_ui(*ui, origin, config.ui));
  if (volume_drivers) SKEP_TRY(read_volume_drivers(*volume_drivers, origin, config));
  if (api) {
    Section section(*api, "api", origin);
    SKEP_TRY(section.text("socket", config.api_socket));
    SKEP_TRY(section.text("group", config.api_group));
    SKEP_TRY(section.text("listen", config.api_listen));
    SKEP_TRY(section.texts("names", config.api_names));
    SKEP_TRY(section.nothing_else());
  }
  if (metrics) {
    Section section(*metrics, "metrics", origin);
    SKEP_TRY(section.text("listen", config.metrics_listen));
    SKEP_TRY(section.nothing_else());
  }
  if (log) {
    Section section(*log, "log", origin);
    SKEP_TRY(section.text("level", config.log_level));
    SKEP_TRY(section.nothing_else());
    constexpr std::array<std::string_view, 4> kLevels = {"debug", "info", "warning", "error"};
    if (std::find(kLevels.begin(), kLevels.end(), config.log_level) == kLevels.end()) {
      return error_at(
          origin, *log,
          "'log.level' must be debug, info, warning or error, not '" + config.log_level + "'");
    }
  }
  if (disk) SKEP_TRY(read_images(*disk, origin, config.disk_limits));
  if (labels) SKEP_TRY(read_labels(*labels, origin, config));
  return {};
}

}  // namespace

Config default_config() {
  Config config;
  config.plugins["runtime-containerd"] = {"runtime-containerd", "runtime-containerd.so", "", "{}"};
  config.plugins["net-bridge"] = {"net-bridge", "net-bridge.so", "",
                                  R"({"bridge": "skep0", "subnet": "172.30.0.0/16"})"};
  config.plugins["net-vxlan"] = {"net-vxlan", "net-vxlan.so", "", "{}"};
  config.plugins["net-cni"] = {"net-cni", "net-cni.so", "", "{}"};
  name_shipped_network_drivers(config);
  add_shipped_balancers(config);
  config.plugins["volume-btrfs"] = {"volume-btrfs", "volume-btrfs.so", "", "{}"};
  config.plugins["volume-local"] = {"volume-local", "volume-local.so", "", "{}"};
  return config;
}

Result<Config> load_config(const std::string& path) {
  std::error_code unreadable;  // then the defaults might name other folders than the node's data
  if (path.empty() && !std::filesystem::exists(kDefaultPath, unreadable) && !unreadable)
    return default_config();
  const std::string file = path.empty() ? kDefaultPath : path;
  const os::Result<std::string> text = os::read_file(file);
  if (!text)
    return fail(ErrorKind::invalid,
                "cannot read the configuration file " + file + ": " + text.error().reason());
  SKEP_TRY_ASSIGN(Config config, parse_config(*text, file));
  config.path = file;
  return config;
}

Result<Config> parse_config(std::string_view text, std::string_view origin) {
  toml::table root;
  try {
    root = toml::parse(text, origin);
  } catch (const toml::parse_error& error) {
    return fail(ErrorKind::invalid,
                fmt::format("{}:{}: {}", origin, error.source().begin.line, error.description()));
  }
  Config config = default_config();
  SKEP_TRY(read(root, origin, config));
  return config;
}

// The manual's page on skepd.toml is generated from this text. Give each table and each key a
// paragraph of its own, and each key an example.
constexpr char kDefaultConfigText[] =
    R"(# skepd.toml: the configuration of one node. Every key is shown with its default.

# The folder for everything that must survive a reboot, such as the cluster's state, this node's
# certificate, local volumes and the containers' logs.
# Example: data_dir = "/srv/skep"
data_dir = "/var/lib/skep"

# The folder for what lasts only until the next reboot, such as sockets and network namespaces.
# Example: run_dir = "/run/skep-test"
run_dir = "/run/skep"

# The name under which this node appears in the cluster. If it is empty, the node uses the machine's
# host name.
# Example: hostname = "node1"
hostname = ""

# Resources of this node that services can reserve with `--generic-resource`. An entry either gives
# the number of units of a kind, or names one unit.
# Example: generic_resources = ["licence=3", "gpu=GPU-7af7", "gpu=GPU-e934"]
generic_resources = []

# The access to this machine that services may have: any of "devices", "privileged" and "host-pid".
# A service asks for it with the label `skep.device`, `skep.privileged` or `skep.pid`.
# Example: services_may_use = ["devices"]
services_may_use = []

# The address ranges from which bridge networks get their subnets. Users with the role `deploy`
# can't choose others. Leave out all addresses that this node must reach, because a bridge network
# would hide them.
# Example: bridge_pools = ["172.20.0.0/14"]
bridge_pools = ["172.20.0.0/14", "172.24.0.0/14", "172.28.0.0/15", "192.168.128.0/17"]

# The balancers to try, in order. The first one that works on this kernel serves published ports and
# virtual IPs. "ebpf" and "ipvs" need no `[plugins.NAME]` section. If the list is empty, the node
# tries the one of `skep plugin balancer`, and then these two. `skep plugin reload` applies a change
# without a restart.
# Example: balancers = ["ipvs"]
balancers = []

# Whether this node loads the drivers of `skep plugin install`. They run as root.
# Example: cluster_plugins = false
cluster_plugins = true

# The folders in which Docker volume plugins, such as REX-Ray, put `NAME.sock`, `NAME.spec` or
# `NAME.json`. Each plugin that is found there becomes the volume driver NAME.
# Example: volume_driver_dirs = ["/run/docker/plugins"]
volume_driver_dirs = ["/run/docker/plugins", "/etc/docker/plugins", "/usr/lib/docker/plugins"]

# The volume drivers whose volumes have the same files on all nodes, although they report the scope
# `local`, as rclone does. Their replicas may change nodes, and a backup reads each volume once. Set
# this on the managers too.
# Example: shared_volume_drivers = ["rclone"]
shared_volume_drivers = []

[api]
# How the `skep` and `docker` commands reach this node.

# The path of the API's Unix socket, at most 107 bytes long. If it is empty, the socket is
# `skep.sock` in `run_dir`.
# Example: socket = "/run/skep.sock"
socket = ""

# The group that may use the socket, besides root. Its members can do everything that root can do on
# this machine.
# Example: group = "docker"
group = "skep"

# The address at which a manager serves the users of `skep user add`, with TLS. If it is empty, the
# manager listens on port 2376 for as long as the cluster has users. With "off", it never listens.
# Example: listen = "10.0.0.5:2376"
listen = ""

# Host names or addresses under which users reach this manager, besides its advertised address. The
# context of a new user gets the first name.
# Example: names = ["cluster.example.com"]
names = []

[metrics]
# The metrics for Prometheus.

# The address at which this node serves `/metrics` and `/metrics/cadvisor`, without TLS. Clients
# need the token in the secret `skep-metrics-token`, unless this is a loopback address. If it is empty,
# the node uses the port of `skep swarm update --metrics-port`, if there is one.
# With "off", only the API serves them.
# Example: listen = "10.0.0.5:9323"
listen = ""

[log]
# The log of skepd itself.

# The least severe messages that are logged: "debug", "info", "warning" or "error".
# Example: level = "debug"
level = "info"

[ui]
# The web page, which a manager serves from `skep ui` until `skep ui --off`.

# The address of the page. Any address but loopback needs TLS, for which you must set all of
# `certificate`, `key` and `names`.
# Example: listen = "0.0.0.0:7537"
listen = "127.0.0.1:7537"

# The PEM file with the page's TLS certificate.
# Example: certificate = "/etc/skep/page.crt"
certificate = ""

# The PEM file with the private key of the page's certificate.
# Example: key = "/etc/skep/page.key"
key = ""

# The host names under which browsers reach the page. Login links use the first name.
# Example: names = ["cluster.example.com"]
names = []

[images]
# What this node does when the disk that holds its images fills up.

# The node begins to remove unused images when the disk is this full.
# Example: remove_above_percent = 70
remove_above_percent = 85

# The node stops removing images when the disk is only this full.
# Example: remove_until_percent = 60
remove_until_percent = 80

# With less free space than this, the scheduler prefers other nodes for new tasks, until twice as
# much is free. The units are k, m and g, and "none" turns the check off.
# Example: full_below = "2g"
full_below = "512m"

[labels]
# Labels of this node's engine, for placement constraints such as `engine.labels.disk==ssd`. You
# choose the keys, and the values are strings.
# Example: disk = "ssd"

[network_drivers]
# Which plugin serves each driver name of `skep network create --driver`. By default, net-bridge
# serves `bridge`, net-vxlan serves `overlay`, and net-cni serves `macvlan` and `ipvlan`. Any other
# network plugin goes by the name of its section, without "net-". Drain the node before you give a
# name to another plugin.
# Example: overlay = "my-driver"

# [volume_drivers.NAME]
# Optional settings for the Docker volume plugin NAME.

# Default options for the plugin's volumes. `{volume}` stands for the volume's name.
# Example: options = { remote = "store:{volume}" }

# The options that users may set on a volume. Without this key, they may set any.
# Example: allowed_options = ["size"]

# How many milliseconds skep waits for an answer from the plugin.
# Example: timeout_ms = 60000
# Default: 30000

# Whether each volume is a disk that only one node may mount at a time.
# Example: single_node = true
# Default: false

# Whether a mount by the plugin takes the disk away from its previous node, so that a volume can
# leave a dead node. If the plugin doesn't really do that, two nodes write to the disk. This needs
# `single_node`.
# Example: preempt = true
# Default: false

# [plugins.NAME]
# A further driver to load, or settings for a default driver. The other default drivers stay loaded.
# A section without `path` is about the driver of `skep plugin install` that has this name.

# Whether skepd loads the driver. Turn a default driver off if another one takes its place.
# Example: enabled = false
# Default: true

# The driver's file. A relative path is looked up in the folder of the shipped drivers. With this key,
# the node ignores an installed driver of the same name.
# Example: path = "/usr/local/lib/my-driver.so"

# The SHA-256 checksum that the file must have. skepd refuses to load a file with another one.
# Example: sha256 = "1cb13988db8fb2c22a32f744572b68779c40c9b23579effe5157ba16bd72afe4"

# Where the driver runs: in a helper process ("process"), or inside skepd ("in-process"). By
# default, only the shipped runtime, network and balancer drivers run inside skepd.
# Example: isolation = "process"

# Whether the driver is mapped from its path instead of from a sealed copy, so that a debugger finds
# its symbols.
# Example: debug = true
# Default: false

# The driver's own settings. Each driver defines its keys. For an installed driver, they override
# the cluster's settings of the same name.
# Example: config = { max_volumes = 100 }

# [plugins.NAME.limits]
# Limits for the helper process of a driver.

# The memory that the process may use. The units are k, m and g, and "none" removes the limit.
# Example: memory = "1g"
# Default: "512m"

# How many files the process may have open.
# Example: open_files = 4096
# Default: 1024

# The drivers that are loaded by default.
[plugins.runtime-containerd]
path = "runtime-containerd.so"
[plugins.runtime-containerd.config]
# address = "/run/containerd/containerd.sock", or that of the archive's skep-containerd.service
# oci_runtime = "auto", or "runc" or "crun"

[plugins.net-bridge]
path = "net-bridge.so"
[plugins.net-bridge.config]
bridge = "skep0"
subnet = "172.30.0.0/16"

# Overlay networks and published ports need this and a balancer.
[plugins.net-vxlan]
path = "net-vxlan.so"

# macvlan, ipvlan and other CNI plugins.
[plugins.net-cni]
path = "net-cni.so"

# Keeps volumes in folders of its own; the driver "local" of docker.
[plugins.volume-local]
path = "volume-local.so"

# Keeps volumes that have snapshots, as the label skep.standby needs them.
[plugins.volume-btrfs]
path = "volume-btrfs.so"
)";

std::string default_config_text() {
  return kDefaultConfigText;
}

}  // namespace skep::base
