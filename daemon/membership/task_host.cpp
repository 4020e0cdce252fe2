// Starts and monitors the drivers and the agent, and describes the node. Volume plugins are
// discovered before the agent starts, so that it can restore their volumes.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/task_host.hpp"

#include <fmt/core.h>
#include <unistd.h>

#include <array>
#include <boost/asio/post.hpp>
#include <chrono>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <utility>

#include "core/base/text.hpp"
#include "core/rules/generic_resources.hpp"
#include "core/rules/host_grants.hpp"
#include "core/rules/image_reference.hpp"
#include "core/rules/log_drivers.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/plugins.hpp"
#include "daemon/agent/agent.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/agent/networks/kernel_tables.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"
#include "daemon/drivers/docker_plugins.hpp"
#include "daemon/drivers/plugin_log.hpp"
#include "daemon/features.hpp"
#include "daemon/membership/plugin_configs.hpp"
#include "daemon/membership/spare_file.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"

namespace skep::membership {
namespace {

constexpr std::chrono::seconds kDiscoveryPeriod{1};
constexpr std::chrono::seconds kStartCheckPeriod{5};
constexpr size_t kReasonBytesMax = 400;   // in the node's description, which is limited
constexpr size_t kDockerPluginsMax = 32;  // each costs a process

// The folder in which the volume-local plugin that is configured as `name` keeps its volumes.
std::string local_volumes_folder(const base::Config& config, const std::string& name) {
  const auto section = config.plugins.find(name);
  if (section != config.plugins.end()) {
    const auto own = parse_json(section->second.config_json);
    if (own.contains("root") && own["root"].is_string()) return own["root"].get<std::string>();
  }
  return config.data_dir + "/plugins/" + name + "/volumes";
}

// Whether this volume driver is an adapter, of which one instance is loaded for each Docker or CSI
// plugin. All instances share the id, so users refer to an instance only by its configured name.
bool is_volume_adapter(std::string_view id) {
  return id == drivers::kDockerVolumeBridge || id == "volume-csi";
}

agent::NamedVolumeDriver named_volume_driver(const drivers::DriverSet::VolumeMember& member) {
  return {model::volume_driver_name(is_volume_adapter(member.id) ? member.name : member.id),
          member.name, member.driver};
}

// Reads or creates NodeDescription::presence_token. The run folder is in memory, so the token
// outlives skepd, as the containers do, but neither a rebooted machine nor a stolen disk has it.
Result<std::string> presence_token_in(const std::string& run_dir) {
  const std::string path = run_dir + "/presence-token";
  std::string token = os::read_or_empty(path);
  if (!token.empty()) return token;
  SKEP_TRY_ASSIGN(token, agent::random_hex_id());
  if (const auto saved = os::replace_file(path, token, {.sync = false}); !saved)
    base::log_warning("node", saved.error().message());
  return token;
}

std::string machine_hostname() {
  std::array<char, 256> name{};
  if (gethostname(name.data(), name.size() - 1) != 0) return "localhost";
  return name.data();
}

// Returns a number that stays the same until a reboot empties `run_dir`, or 0 if it can't be stored.
// It is the time of the first call, which a new leader relies on (core/scheduler/outages.cpp).
// The kernel's boot id wouldn't do for a node that is itself a container, as in the playground.
uint64_t boot_id_in(const std::string& run_dir) {
  const std::string path = run_dir + "/boot-id";
  if (os::read_or_empty(path).empty()) {
    const os::Result<> written =
        os::replace_file(path, std::to_string(base::wall_now().unix_ns), {.sync = false});
    if (!written)
      base::log_warning("node", "can't write " + path + ": " + written.error().reason());
  }
  return std::strtoull(os::read_or_empty(path).c_str(), nullptr, 10);
}

}  // namespace

TaskHost::TaskHost(asio::any_io_executor loop, const base::Config& config, Events events)
    : loop_(std::move(loop)),
      config_(config),
      events_(std::move(events)),
      hostname_(config_.hostname.empty() ? machine_hostname() : config_.hostname),
      drivers_changed_(loop_),
      installed_(loop_, config_, events_.open_download, [this] { notify_description_changed(); }),
      trials_(loop_) {}

asio::awaitable<Status> TaskHost::start() {
  const std::string name_file = std::filesystem::path(config_.data_dir) / "node-name";
  SKEP_CO_TRY_ASSIGN(name_, persistent_name(name_file, hostname_));
  SKEP_CO_TRY_ASSIGN(presence_token_, presence_token_in(config_.run_dir));
  SKEP_CO_TRY(co_await start_drivers());
  co_await discover_volume_plugins();
  co_return co_await start_agent();
}

asio::awaitable<Status> TaskHost::start_drivers() {
  SKEP_CO_TRY_ASSIGN(drivers::PluginEnvironment place, plugin_environment(config_, name_));
  drivers::DriverSetOptions options;
  options.lb = installed_.held().balancers(config_);
  options.fresh_lb = [this] {
    return base::load_config(config_.path).map([this](const auto& now) {
      return installed_.held().balancers(now);
    });
  };
  options.swap_lb = [this]() -> asio::awaitable<Status> {
    follow_balancer();
    const Status swapped = co_await agent_->swap_balancer();
    notify_description_changed();
    co_return swapped;
  };
  // The work is posted, because DriverSet calls this in the middle of a state change.
  options.changed = [this] {
    asio::post(loop_, [this] {
      if (agent_ && !stopping_) {
        drivers_->choose_lb();
        follow_balancer();
      }
      notify_description_changed();
      drivers_changed_.notify();
    });
  };
  options.fresh_configs = [this] { return fresh_configs(); };
  options.added = [this](const std::string& name) { attach(name); };
  options.removing = [this](const std::string& name) {
    agent_->remove_driver(*drivers_->plugin(name).value());
    std::erase_if(network_plugins_, [&](const auto& one) { return one.second == name; });
  };
  options.reloaded = [this] { installed_.retry(); };
  // A driver that is refused costs only what uses it. start_agent() fails if every task would.
  drivers_ = co_await drivers::DriverSet::load(installed_.held().all_configs(config_),
                                               std::move(place), std::move(options));
  co_await installed_.fall_back(*drivers_);
  co_return Status{};
}

Result<std::vector<drivers::PluginConfig>> TaskHost::fresh_configs() const {
  SKEP_TRY_ASSIGN(const base::Config now, base::load_config(config_.path));
  std::vector<drivers::PluginConfig> configs = installed_.held().all_configs(now);
  for (const std::string& name : docker_plugins_) {
    if (drivers_->state(name) &&
        std::ranges::count(configs, name, &drivers::PluginConfig::name) == 0)
      configs.push_back(docker_plugin_config(name, now));
  }
  return configs;
}

// Decides which network driver names select `plugin`. The table [network_drivers] of `config` comes first. A
// plugin that it doesn't mention goes by model::network_driver_name().
void TaskHost::name_network_plugin(const std::string& plugin, const base::Config& config) {
  bool is_named = false;
  for (const auto& [name, other] : config.network_drivers) {
    if (other == plugin) network_plugins_.emplace(name, plugin);
    is_named |= other == plugin;
  }
  const std::string name = model::network_driver_name(plugin);
  if (is_named) return;
  if (model::is_among(name, "bridge overlay host null") || name.empty() ||
      !network_plugins_.emplace(name, plugin).second) {
    base::log_warning("node", "plugin " + plugin + " is not used, because the name '" + name +
                                  "' isn't free; give it a name in [network_drivers]");
  }
}

// Gives the agent a driver that was loaded after the others.
void TaskHost::attach(const std::string& name) {
  if (!agent_) return;
  for (const drivers::DriverSet::VolumeMember& member : drivers_->volumes()) {
    if (member.name == name) agent_->add_volume_driver(named_volume_driver(member));
  }
  for (const auto& [other, driver] : drivers_->balancers()) {
    if (other == name) agent_->add_balancer(name, *driver);
  }
  const Result<drivers::NetworkDriver*> network = drivers_->network(name);
  if (!network) return;
  base::Config now = base::load_config(config_.path).value_or(config_);
  std::erase_if(now.network_drivers,
                [](const auto& one) { return model::is_among(one.first, "bridge overlay"); });
  name_network_plugin(name, now);
  for (const auto& [driver_name, plugin] : network_plugins_) {
    if (plugin == name) agent_->add_network_driver(driver_name, **network);
  }
}

// Tells the agent if another balancer has taken over, or the present one's tunnel has changed.
void TaskHost::follow_balancer() {
  const Result<drivers::BalancerDriver*> driver = drivers_->lb();
  const std::pair now(drivers_->lb_choice().name, driver && (*driver)->has_private_tunnel);
  if (std::exchange(balancer_, now) != now && agent_) agent_->follow_balancer();
}

Result<agent::NetworkDrivers> TaskHost::network_drivers() {
  std::map<std::string, drivers::NetworkDriver*> all;
  for (const auto& [name, plugin] : network_plugins_) {
    const bool is_refused =
        drivers_->state(plugin).value_or(drivers::DriverState()).refused.has_value();
    if (is_refused && !model::is_among(name, "bridge overlay")) continue;
    SKEP_TRY_ASSIGN(drivers::NetworkDriver * driver, drivers_->network(plugin));
    all[name] = driver;
    if (!model::is_among(name, "bridge overlay") || !driver->reported ||
        driver->is_global() == (name == model::kOverlayDriver))
      continue;
    return fail(ErrorKind::precondition,
                fmt::format("plugin {} has the scope {}, so it can't serve '{}'; change "
                            "[network_drivers]",
                            plugin, driver->reported->scope, name));
  }
  const auto bridge = all.extract(model::kBridgeNetwork);
  if (!bridge) {
    return fail(
        ErrorKind::precondition,
        "no network driver is configured for the node's bridge; enable [plugins.net-bridge], "
        "or set 'network_drivers.bridge'");
  }
  const auto overlay = all.extract(model::kOverlayDriver);
  if (overlay) {
    resolver_ = dns::make_resolver(loop_, {sibling_program("skep-dns"), config_.run_dir});
    reservations_ = ports::make_reservations({sibling_program("skep-ports"), config_.run_dir});
  }
  return agent::NetworkDrivers{*bridge.mapped(),      overlay ? overlay.mapped() : nullptr,
                               resolver_.get(),       [this] { return drivers_->lb(); },
                               drivers_->balancers(), reservations_.get(),
                               std::move(all)};
}

asio::awaitable<Status> TaskHost::can_encrypt() {
  const auto overlay = network_plugins_.find(model::kOverlayDriver);
  if (overlay == network_plugins_.end()) {
    co_return fail(ErrorKind::precondition,
                   "this node can't encrypt: enable [plugins.net-vxlan] in its configuration");
  }
  SKEP_CO_TRY_ASSIGN(drivers::NetworkDriver * driver, drivers_->network(overlay->second));
  SKEP_CO_TRY_ASSIGN(const drivers::NodeKey key, co_await driver->key("unused"));
  if (key.encryption_error.empty()) co_return Status();
  co_return fail(ErrorKind::precondition, key.encryption_error);
}

asio::awaitable<Status> TaskHost::start_agent() {
  SKEP_CO_TRY_ASSIGN(drivers::RuntimeDriver * runtime, drivers_->runtime());
  boot_id_ = boot_id_in(config_.run_dir);
  network_plugins_ = config_.network_drivers;
  for (const std::string& plugin : drivers_->network_names()) name_network_plugin(plugin, config_);
  follow_balancer();
  SKEP_CO_TRY_ASSIGN(const agent::NetworkDrivers networks, network_drivers());
  agent::AgentOptions options;
  options.data_dir = config_.data_dir;
  options.run_dir = config_.run_dir;
  options.node_name = name_;
  options.hostname = hostname_;
  options.platform = agent::describe_node(hostname_).platform;
  options.api_socket = config_.api_socket;
  options.read_api_socket = config_.read_api_socket();
  std::string local_name(model::kLocalVolumePlugin);
  options.archive_program = program_among_plugins("skep-archive");
  for (const DaemonFeature* feature : daemon_features()) {
    for (const ShippedImage& image : feature->images)
      options.shipped_images[model::full_image_name(image.name)] =
          program_among_plugins(image.file);
    if (feature->before_start)
      options.before_start.push_back(std::bind_front(
          feature->before_start,
          NodeFolders{config_.data_dir, config_.run_dir, program_among_plugins("")}));
  }
  options.bridge_pools = config_.bridge_pools;
  options.shared_volume_drivers = config_.shared_volume_drivers;
  options.grants = config_.services_may_use;
  options.clock = base::wall_now;
  options.pull_from_managers = events_.pull_from_managers;
  options.disk_limits = config_.disk_limits;
  options.wanted_images = events_.wanted_images;
  options.find_volume = events_.find_volume;
  options.description_changed = [this] { notify_description_changed(); };
  options.local_address = agent::local_address_for;
  options.set_overlay_endpoints = events_.set_overlay_endpoints;
  options.report_volume = events_.report_volume;
  std::vector<agent::NamedVolumeDriver> volumes;
  for (const drivers::DriverSet::VolumeMember& member : drivers_->volumes()) {
    volumes.push_back(named_volume_driver(member));
    if (member.id == model::kLocalVolumePlugin) local_name = member.name;
  }
  options.local_volumes = local_volumes_folder(config_, local_name);
  SKEP_CO_TRY_ASSIGN(agent_, agent::Agent::open(loop_, *runtime, networks, std::move(volumes),
                                                options, events_.report));
  co_return co_await agent_->start();
}

void TaskHost::start_monitoring(async::CoroutineGroup& group) {
  group.start(probe_periodically());
  group.start(discover_periodically());
  group.start(check_periodically());
  trials_.start(installed_.run(*drivers_, *agent_));
}

void TaskHost::stop_monitoring() {
  stopping_ = true;
  trials_.cancel();
  drivers_changed_.notify();
}

asio::awaitable<void> TaskHost::probe_periodically() {
  while (!stopping_) {
    const std::chrono::milliseconds pause = drivers_->probe_pause();
    const auto due = base::mono_now() + pause;
    // Wake early if a driver's state changes: probe_pause() depends on it, so it is computed again.
    co_await drivers_changed_.changed_within(pause);
    if (base::mono_now() >= due && !stopping_) co_await drivers_->probe();
    if (stopping_) co_return;
    agent_->refresh_volume_drivers();
    follow_balancer();
    notify_description_changed();  // a balancer may have become ready, and routes change
  }
}

asio::awaitable<void> TaskHost::check_periodically() {
  while (!stopping_) {
    const std::string before = start_check_.error();
    co_await start_check_.update(config_, installed_.saved());
    if (start_check_.error() != before) notify_description_changed();
    co_await async::sleep_for(base::until_next(kStartCheckPeriod));
  }
}

// Adds a driver for each new Docker volume plugin. The driver stays until skepd exits, because a
// plugin whose socket has vanished is usually just restarting, and may still need an Unmount call.
// While the socket is missing, the driver fails its health check, and the node stops offering it to
// the scheduler.
asio::awaitable<void> TaskHost::discover_volume_plugins() {
  const std::set<std::string> names = drivers::find_docker_plugins(config_.volume_driver_dirs);
  for (const std::string& name : names) {
    // Each plugin is tried once. A configured plugin of the same name has precedence.
    if (drivers_->state(name) || !docker_plugins_.insert(name).second) continue;
    Status added =
        fail(ErrorKind::invalid, fmt::format("there are more than {}", kDockerPluginsMax));
    if (docker_plugins_.size() <= kDockerPluginsMax)
      added = co_await drivers_->apply(docker_plugin_config(name, config_),
                                       drivers::DriverSet::Wait::briefly);
    if (stopping_) co_return;
    if (!added) {
      base::log_error("node", "Docker plugin " + name + " is not used: " + added.error().message);
      continue;
    }
    base::log_info("node", "found the Docker plugin " + name);
  }
}

// Keeps looking for new volume plugins. Polls, because their directories may not exist yet, and
// inotify can't watch a missing directory.
asio::awaitable<void> TaskHost::discover_periodically() {
  while (!stopping_) {
    co_await discover_volume_plugins();
    co_await async::sleep_for(base::until_next(kDiscoveryPeriod));
  }
}

void TaskHost::notify_description_changed() {
  if (!stopping_) events_.description_changed();
}

std::vector<model::DriverReport> TaskHost::driver_reports() const {
  using Report = model::DriverReport;
  std::vector<Report> reports;
  for (const drivers::DriverState& state : drivers_->states()) {
    Report report{state.name, state.version, model::driver_kind(state.interfaces)};
    report.source = state.installed ? Report::Source::cluster
                    : state.shipped ? Report::Source::shipped
                                    : Report::Source::node;
    const bool is_serving = state.run.state == drivers::RunState::serving;
    if (state.refused || state.unhealthy() ||
        (is_serving && state.probe == drivers::ProbeState::broken)) {
      report.health = Report::Health::failing;
    } else if (!is_serving || state.probe != drivers::ProbeState::ready) {
      report.health = Report::Health::not_ready;
    }
    if (report.health != Report::Health::ready)
      report.reason = state.refused ? state.refused->message
                      : is_serving  ? state.reason
                                    : state.run.reason;
    report.reason = report.reason.substr(0, kReasonBytesMax);
    report.private_tunnel = state.private_tunnel;
    report.in_use = state.name == drivers_->lb_choice().name ||
                    (state.installed && !state.refused &&
                     agent_->use_of(*drivers_->plugin(state.name).value()).has_objects);
    reports.push_back(std::move(report));
  }
  return reports;
}

// Omits unhealthy drivers, so that tasks that need them aren't scheduled here. Without a healthy
// runtime driver, the node gets no new tasks at all. Running tasks continue.
model::NodeDescription TaskHost::description() const {
  std::vector<model::EnginePlugin> plugins;
  std::string errors;
  bool has_runtime = false;
  bool has_overlay = false;
  std::string balancer;
  for (const drivers::DriverState& state : drivers_->states()) {
    if (state.refused || state.unhealthy()) {
      model::append_item(
          errors, "; ",
          (state.refused ? state.refused->message : state.run.reason).substr(0, kReasonBytesMax));
      continue;
    }
    for (const auto& [name, plugin] : network_plugins_) {
      if (plugin != state.name) continue;
      if (name == model::kOverlayDriver) {
        has_overlay = true;
      } else if (name == model::kBridgeNetwork ||
                 (resolver_ && state.probe == drivers::ProbeState::ready)) {
        const Result<drivers::NetworkDriver*> driver = drivers_->network(plugin);
        if (!driver || !(*driver)->reported) continue;
        plugins.push_back({model::kNetworkPluginType, name});
        if ((*driver)->is_global()) plugins.push_back({model::kGlobalNetworkPluginType, name});
      }
    }
    if (state.name == drivers_->lb_choice().name) balancer = state.id;
    for (const std::string& interface : state.interfaces) {
      if (interface == "skep.runtime/1") has_runtime = true;
      if (!interface.starts_with("skep.volume/")) continue;
      if (state.id == drivers::kDockerVolumeBridge) {
        if (state.probe == drivers::ProbeState::ready) plugins.push_back({"Volume", state.name});
        continue;
      }
      // Users may refer to the driver by its plugin id or by its configured name.
      const std::string& id = is_volume_adapter(state.id) ? state.name : state.id;
      plugins.push_back({"Volume", model::volume_driver_name(id)});
      if (state.name != id) plugins.push_back({"Volume", state.name});
    }
  }
  for (const char* name : model::kLogDrivers) {
    if (has_runtime) plugins.push_back({"Log", name});
  }
  for (const std::string& grant : config_.services_may_use) {
    plugins.push_back({model::kGrantPluginType, grant});
  }
  // Overlays and published ports each need both the overlay driver and a balancer.
  if (has_overlay && !balancer.empty()) {
    plugins.push_back({model::kNetworkPluginType, model::kOverlayDriver});
    plugins.push_back({"Balancer", balancer});
  } else if (has_overlay && !drivers_->lb()) {
    model::append_item(errors, "; ", drivers_->lb().error().message);
  }
  model::NodeDescription description = agent_->description(std::move(plugins));
  description.boot_id = boot_id_;
  description.drivers = driver_reports();
  description.plugin_outcomes = installed_.outcomes();
  for (model::PluginOutcome& one : description.plugin_outcomes)
    one.reason = one.reason.substr(0, kReasonBytesMax);
  description.start_error = start_check_.error().substr(0, kReasonBytesMax);
  description.error += (description.error.empty() || errors.empty() ? "" : "; ") + errors;
  description.presence_token = presence_token_;
  if (!has_runtime) description.takes_no_tasks = true;
  description.resources.generic = model::parse_node_resources(config_.generic_resources).value();
  for (const auto& [key, value] : config_.engine_labels) description.engine_labels[key] = value;
  return description;
}

}  // namespace skep::membership
