// Loads all drivers concurrently and logs the outcomes in configuration order.
//
// Each driver has a Member struct. A coroutine holds a shared_ptr to the Member it works on, so a
// slow coroutine can be left running. After each co_await, Member::plugin may have become null.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/driver_set.hpp"

#include <algorithm>
#include <boost/asio/this_coro.hpp>
#include <chrono>
#include <nlohmann/json.hpp>
#include <utility>

#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"
#include "daemon/drivers/client.hpp"
#include "daemon/drivers/plugin.hpp"
#include "daemon/drivers/plugin_log.hpp"

namespace skep::drivers {
namespace {

namespace asio = boost::asio;
using std::chrono::milliseconds;

constexpr milliseconds kProbePeriod{10'000};  // for a ready driver
constexpr milliseconds kProbePauseMin{100};   // for a new driver not yet ready

void read_probe(const json& document, DriverState& state) {
  const std::string name = document.at("state").get<std::string>();
  state.probe = name == "ready"       ? ProbeState::ready
                : name == "not_ready" ? ProbeState::not_ready
                                      : ProbeState::broken;
  state.reason = document.value("reason", "");
}

// Refuses a plugin that is more than one of runtime, network, balancer and volume driver. Two parts
// of skepd would then manage its objects, and neither would know which may be cleaned up.
Status one_kind(const Plugin& plugin) {
  std::string first;
  for (const char* id : {SKEP_RUNTIME_1, SKEP_NETWORK_1, SKEP_LB_1, SKEP_VOLUME_1}) {
    if (!plugin.has(std::string_view(id))) continue;
    if (!first.empty()) {
      return fail(ErrorKind::invalid,
                  "init_failed: " + plugin.config().path + " offers " + first + " and " + id +
                      "; a plugin can be of one kind only, so split it into two");
    }
    first = id;
  }
  return {};
}

// Refuses a reload that would move the plugin into or out of skepd's process. That includes
// removing the `isolation` setting, if the default differs from the current mode.
Status check_same_isolation(const Plugin& plugin, const PluginConfig& fresh) {
  const Isolation wanted = isolation_of(fresh, plugin.identity());
  if (wanted == plugin.isolation()) return {};
  const std::string inside = "in the process of skepd";
  const std::string apart = "in a process of its own";
  const bool runs_in_process = plugin.isolation() == Isolation::in_process;
  return fail(ErrorKind::conflict,
              "plugin " + plugin.name() + " runs " + (runs_in_process ? inside : apart) +
                  ", but is now configured to run " + (runs_in_process ? apart : inside) +
                  (fresh.isolation ? "" : " (no isolation is named, and that is its default)") +
                  ": that needs a restart of skepd");
}

}  // namespace

// One configured driver. `plugin` is declared before its clients so that it outlives them.
struct DriverSet::Member : std::enable_shared_from_this<DriverSet::Member> {
  DriverState state;
  std::unique_ptr<Plugin> plugin;  // null if rejected or shut down
  std::unique_ptr<RuntimeDriver> runtime;
  std::unique_ptr<NetworkDriver> network;
  std::unique_ptr<VolumeDriver> volume;
  std::unique_ptr<BalancerDriver> balancer;
  std::shared_ptr<LogHistory> history;
  std::optional<uint64_t> probed_start;  // the restart count at the last probe
  milliseconds probe_pause = kProbePauseMin;

  // Whether the node needs this driver to run tasks.
  bool is_needed() const { return runtime || network; }
  // Whether the driver is accepting calls, but hasn't had a health check (probe()) since it last
  // started.
  bool needs_probe() const;

  asio::awaitable<Status> open(PluginConfig config, PluginEnvironment place,
                               std::function<void()> changed);
  asio::awaitable<void> begin(PluginConfig config, PluginEnvironment place,
                              std::function<void()> changed);
  // Waits for the driver's first start. On success, starts the health check probe() as a background
  // coroutine in the group `probes`. On failure, marks the driver as rejected.
  asio::awaitable<void> await_start(std::optional<base::MonoTime> until,
                                    async::CoroutineGroup& probes);
  asio::awaitable<void> probe();
  void refuse(const Error& why);
  void end();
};

asio::awaitable<Status> DriverSet::Member::open(PluginConfig config, PluginEnvironment place,
                                                std::function<void()> changed) {
  SKEP_CO_TRY_ASSIGN(
      plugin, co_await Plugin::begin(std::move(config), std::move(place), std::move(changed)));
  state.id = plugin->identity().id;
  state.version = plugin->identity().version;
  state.interfaces = plugin->identity().interfaces;
  state.isolation = plugin->isolation();
  co_return one_kind(*plugin);
}

asio::awaitable<void> DriverSet::Member::begin(PluginConfig config, PluginEnvironment place,
                                               std::function<void()> changed) {
  const std::shared_ptr<Member> self = shared_from_this();
  state.name = config.name;
  state.path = config.path;
  state.shipped = config.shipped;
  state.installed = config.installed;
  history = place.history;
  const Status opened =
      co_await async::catching(open(std::move(config), std::move(place), std::move(changed)));
  if (!opened) {
    refuse(opened.error());
    co_return;
  }
  if (plugin->has(SKEP_RUNTIME_1)) runtime = std::make_unique<RuntimeDriver>(*plugin);
  if (plugin->has(SKEP_NETWORK_1)) network = std::make_unique<NetworkDriver>(*plugin);
  if (plugin->has(SKEP_VOLUME_1)) volume = std::make_unique<VolumeDriver>(*plugin);
  if (plugin->has(SKEP_LB_1)) balancer = std::make_unique<BalancerDriver>(*plugin);
}

asio::awaitable<void> DriverSet::Member::await_start(std::optional<base::MonoTime> until,
                                                     async::CoroutineGroup& probes) {
  const std::shared_ptr<Member> self = shared_from_this();
  const Status there = co_await plugin->await_first_start(until);
  if (there) {
    probes.start(probe());
  } else {
    refuse(there.error());
  }
}

void DriverSet::Member::refuse(const Error& why) {
  state.refused = why.within("plugin " + state.name);
  history->add(SKEP_LOG_ERROR, why.message);
  end();
}

void DriverSet::Member::end() {
  runtime.reset();
  network.reset();
  volume.reset();
  balancer.reset();
  plugin.reset();
}

bool DriverSet::Member::needs_probe() const {
  if (!plugin) return false;
  const RunReport report = plugin->report();
  return report.state == RunState::serving && probed_start != report.restarts;
}

asio::awaitable<void> DriverSet::Member::probe() {
  const std::shared_ptr<Member> self = shared_from_this();
  if (!plugin) co_return;
  const RunReport report = plugin->report();
  // Don't probe a driver until it is serving. Its RunReport already tells users why it isn't.
  if (report.state != RunState::serving) {
    state.probe = ProbeState::unknown;
    state.reason.clear();
    co_return;
  }
  if (needs_probe()) probe_pause = kProbePauseMin / 2;
  probed_start = report.restarts;
  if (network) {
    const Result<NetworkCapabilities> has = co_await async::catching(network->capabilities());
    if (!plugin) co_return;
    if (has) network->reported = *has;
    if (!has && has.error().kind == ErrorKind::unimplemented) network->reported.emplace();
  }
  if (balancer) {
    const Result<BalancerCapabilities> has = co_await async::catching(balancer->capabilities());
    if (!plugin) co_return;
    if (has) state.private_tunnel = balancer->has_private_tunnel = !has->common_tunnel;
  }
  const host::Operation& operation = SKEP_OPERATION(SKEP_BASE_1, skep_base_1, probe);
  CallOptions options;
  options.deadline_ms = operation.deadline_ms;
  const Result<std::string> reply = co_await async::catching(
      plugin->call(operation, std::string(), std::string("{}"), std::move(options)));
  if (!plugin) co_return;
  const auto keep = [this](const json& document) { read_probe(document, state); };
  const Status understood =
      reply ? read_document(*plugin, *reply, keep) : Status(fail(reply.error()));
  if (!understood) {
    state.probe = ProbeState::broken;
    state.reason = understood.error().message;
  }
  probe_pause =
      state.probe == ProbeState::ready ? kProbePeriod : std::min(probe_pause * 2, kProbePeriod);
}

DriverSet::DriverSet(const asio::any_io_executor& loop, DriverSetOptions options)
    : options_(std::move(options)), locks_(loop) {}

DriverSet::~DriverSet() {
  for (const auto& member : members_) member->end();
  for (const auto& member : unlisted_) member->end();
}

PluginEnvironment DriverSet::place_for(const std::string& name) {
  PluginEnvironment place = place_;
  place.history = histories_.try_emplace(name, std::make_shared<LogHistory>()).first->second;
  return place;
}

const LogHistory* DriverSet::history(const std::string& name) const {
  return histories_.contains(name) ? histories_.at(name).get() : nullptr;
}

asio::awaitable<std::unique_ptr<DriverSet>> DriverSet::load(std::vector<PluginConfig> configs,
                                                            PluginEnvironment place,
                                                            DriverSetOptions options) {
  const asio::any_io_executor loop = co_await asio::this_coro::executor;
  std::unique_ptr<DriverSet> set(new DriverSet(loop, std::move(options)));
  set->place_ = std::move(place);
  async::CoroutineGroup begun(loop);
  for (PluginConfig& config : configs) {
    auto member = std::make_shared<Member>();
    const bool taken =
        std::any_of(set->members_.begin(), set->members_.end(),
                    [&](const auto& other) { return other->state.name == config.name; });
    member->state.name = config.name;
    member->state.path = config.path;
    if (taken) {
      member->state.refused =
          Error{ErrorKind::invalid, "duplicate_id: two plugins are named " + config.name +
                                        " in the configuration; rename one"};
    } else {
      begun.start(member->begin(std::move(config), set->place_for(member->state.name),
                                set->options_.changed));
    }
    set->members_.push_back(std::move(member));
  }
  co_await begun.done();
  co_await set->await_start();
  set->log_drivers();
  set->choose_lb();
  co_return set;
}

asio::awaitable<void> DriverSet::await_start() {
  const asio::any_io_executor loop = co_await asio::this_coro::executor;
  const auto until = base::mono_time() + options_.start_timeout;
  async::CoroutineGroup starts(loop);
  async::CoroutineGroup needed(loop);
  async::CoroutineGroup others(loop);
  for (const auto& member : members_) {
    if (!member->plugin) continue;
    if (member->is_needed()) {
      starts.start(member->await_start({}, needed));
    } else {
      starts.start(member->await_start(until, others));
    }
  }
  // Wait until every driver's start has finished or timed out, even if the driver is optional. A
  // driver that is rejected during its start has its client objects destroyed, which is safe only
  // while no caller has a pointer to them.
  co_await starts.done();
  co_await needed.done();
  co_await others.done_by(until);
}

// Logs each driver's state, in the order of the configuration, whichever driver started first.
void DriverSet::log_drivers() const {
  for (const auto& member : members_) {
    const DriverState& state = member->state;
    if (state.refused) {
      base::log_error("drivers",
                      "plugin " + state.name + " is not used: " + state.refused->message);
      continue;
    }
    const RunReport report = member->plugin->report();
    if (report.state == RunState::serving) {
      base::log_info("drivers", "plugin " + state.name + " is " + state.id + " " + state.version);
    } else {
      base::log_warning(
          "drivers", "plugin " + state.name +
                         " is not serving yet, and the node starts without it: " + report.reason);
    }
  }
}

// Finds a plugin by configured name, or else by id. If several share the id, returns the first.
DriverSet::Member* DriverSet::find(std::string_view id) const {
  for (const auto& member : members_) {
    if (member->state.name == id) return member.get();
  }
  for (const auto& member : members_) {
    if (member->state.id == id) return member.get();
  }
  return nullptr;
}

Result<RuntimeDriver*> DriverSet::runtime() {
  const Member* found = nullptr;
  for (const auto& member : members_) {
    if (!member->runtime) continue;
    if (found) {
      return fail(ErrorKind::conflict,
                  "both " + found->state.name + " and " + member->state.name +
                      " are runtime drivers; set `enabled = false` for one of them in skepd.toml");
    }
    found = member.get();
  }
  if (found) return found->runtime.get();
  std::string refusals;
  for (const auto& member : members_) {
    if (member->state.refused) refusals += "; " + member->state.refused->message;
  }
  if (refusals.empty()) refusals = "; enable one in skepd.toml";
  return fail(ErrorKind::unavailable,
              "this node has no runtime driver (skep.runtime/1)" + refusals);
}

Result<NetworkDriver*> DriverSet::network(std::string_view id) {
  const Member* member = find(id);
  if (member == nullptr) {
    return fail(ErrorKind::unavailable,
                "network driver " + std::string(id) +
                    " is not installed on this node; add its plugin to skepd.toml");
  }
  if (member->state.refused) return fail(ErrorKind::unavailable, member->state.refused->message);
  if (member->network) return member->network.get();
  return fail(ErrorKind::invalid, "plugin " + member->state.name + " is not a network driver");
}

std::vector<std::string> DriverSet::network_names() const {
  std::vector<std::string> names;
  for (const auto& member : members_) {
    if (member->network) names.push_back(member->state.name);
  }
  return names;
}

std::vector<DriverSet::VolumeMember> DriverSet::volumes() {
  std::vector<VolumeMember> all;
  for (const auto& member : members_) {
    if (member->volume) all.push_back({member->state.id, member->state.name, member->volume.get()});
  }
  return all;
}

asio::awaitable<Status> DriverSet::add(PluginConfig config, Wait wait) {
  const std::string name = config.name;
  const std::shared_ptr<Member> member = unlisted_.emplace_back(std::make_shared<Member>());
  std::optional<base::MonoTime> until;
  if (wait == Wait::briefly) until = base::mono_time() + options_.start_timeout;
  async::CoroutineGroup probes(co_await asio::this_coro::executor);
  co_await member->begin(std::move(config), place_for(name), options_.changed);
  if (member->runtime)
    member->refuse({ErrorKind::conflict, "a new runtime driver needs a restart of skepd"});
  if (member->plugin) co_await member->await_start(until, probes);
  co_await (until ? probes.done_by(*until) : probes.done());
  std::erase(unlisted_, member);
  const bool was_listed =
      std::erase_if(members_, [&](const auto& old) { return old->state.name == name; }) > 0;
  if (was_listed || !member->state.refused) members_.push_back(member);
  if (member->state.refused) co_return fail(*member->state.refused);
  base::log_info("drivers",
                 "plugin " + name + " is " + member->state.id + " " + member->state.version);
  if (options_.added) options_.added(name);
  co_return Status();
}

asio::awaitable<Status> DriverSet::apply(PluginConfig config, Wait wait) {
  const std::string name = config.name;
  const async::NameLocks::Guard lock = co_await locks_.hold(name);
  Member* const member = find(name);
  Status done;
  if (member && member->plugin && member->state.name == name) {
    SKEP_CO_TRY(check_same_isolation(*member->plugin, config));
    done = co_await member->plugin->reload(std::move(config));
    co_await member->probe();
  } else {
    done = co_await add(std::move(config), wait);
  }
  choose_lb();
  if (options_.changed) options_.changed();  // its capabilities may differ now
  co_return done;
}

asio::awaitable<void> DriverSet::remove(std::string name) {
  const async::NameLocks::Guard lock = co_await locks_.hold(name);
  const auto at =
      std::ranges::find_if(members_, [&](const auto& one) { return one->state.name == name; });
  if (at == members_.end()) co_return;
  const std::shared_ptr<Member> member = *at;
  if (member->plugin && options_.removing) options_.removing(name);
  members_.erase(at);
  choose_lb();
  if (options_.changed) options_.changed();
  if (!member->plugin) co_return;
  unlisted_.push_back(member);
  co_await member->plugin->end();
  if (member->plugin) member->plugin->stop();
  base::log_info("drivers", "plugin " + name + " is removed");
}

Result<Plugin*> DriverSet::plugin(std::string_view id) {
  const Member* member = find(id);
  if (member == nullptr) {
    return fail(ErrorKind::unavailable, "plugin " + std::string(id) +
                                            " is not installed on this node; see `skep plugin ls`");
  }
  if (member->state.refused) return fail(ErrorKind::unavailable, member->state.refused->message);
  return member->plugin.get();
}

Result<BalancerDriver*> DriverSet::lb() {
  SKEP_TRY(lb_choice_.made());
  return find(lb_choice_.name)->balancer.get();
}

std::map<std::string, BalancerDriver*> DriverSet::balancers() {
  std::map<std::string, BalancerDriver*> all;
  for (const auto& member : members_) {
    if (member->balancer) all[member->state.name] = member->balancer.get();
  }
  return all;
}

asio::awaitable<void> DriverSet::probe() {
  async::CoroutineGroup probes(co_await asio::this_coro::executor);
  for (const auto& member : members_) {
    if (member->plugin) probes.start(member->probe());
  }
  co_await probes.done();
  choose_lb();
}

asio::awaitable<void> DriverSet::probe(std::string name) {
  if (Member* const member = find(name)) co_await member->probe();
  choose_lb();
}

milliseconds DriverSet::probe_pause() const {
  milliseconds pause = kProbePeriod;
  for (const auto& member : members_) {
    if (!member->plugin || member->plugin->report().state != RunState::serving) continue;
    const bool spare = !lb_choice_.name.empty() && lb_choice_.name != member->state.name;
    if (member->balancer && spare) continue;  // nothing waits for it
    pause = std::min(pause, member->needs_probe() ? milliseconds(0) : member->probe_pause);
  }
  return pause;
}

Result<std::vector<PluginConfig>> DriverSet::fresh_configs() const {
  if (options_.fresh_configs) return options_.fresh_configs();
  return fail(ErrorKind::unimplemented, "this node's plugins have no configuration to reload");
}

asio::awaitable<Status> DriverSet::reload(std::string name) {
  SKEP_CO_TRY_ASSIGN(const std::vector<PluginConfig> configs, fresh_configs());
  const auto fresh = std::ranges::find(configs, name, &PluginConfig::name);
  if (fresh == configs.end() && !state(name))
    co_return fail(ErrorKind::not_found, "No such plugin: " + name + "; see `skep plugin ls`");
  if (fresh == configs.end())
    co_return fail(ErrorKind::conflict,
                   "plugin " + name + " is not in the configuration any more: " +
                       (state(name)->shipped
                            ? "removing it needs a restart of skepd"
                            : "`skep plugin reload` without a name applies that to a driver of the "
                              "cluster, and removing another needs a restart of skepd"));
  const Status done = co_await apply(*fresh);
  if (options_.reloaded) options_.reloaded();
  co_return done;
}

asio::awaitable<Status> DriverSet::reload_all() {
  SKEP_CO_TRY_ASSIGN(const std::vector<PluginConfig> configs, fresh_configs());
  Status first;
  for (const PluginConfig& config : configs) {
    const Member* present = find(config.name);
    if (present && present->plugin && present->state.name == config.name) {
      const PluginConfig& old = present->plugin->config();
      const bool is_overridden = std::tie(old.config, old.debug, old.limits) !=
                                 std::tie(config.config, config.debug, config.limits);
      if (old.installed == config.installed && !(old.installed && is_overridden)) continue;
    }
    const Status added = co_await apply(config);
    if (first) first = added;
  }
  std::erase_if(members_, [&](const auto& one) {
    return !one->plugin && std::ranges::count(configs, one->state.name, &PluginConfig::name) == 0;
  });
  const Status swapped = co_await reload_balancers();
  if (options_.reloaded) options_.reloaded();
  co_return first ? swapped : first;
}

std::optional<DriverState> DriverSet::state(std::string_view name) const {
  for (DriverState& one : states()) {
    if (one.name == name) return std::move(one);
  }
  return std::nullopt;
}

std::vector<DriverState> DriverSet::states() const {
  std::vector<DriverState> all;
  for (const auto& member : members_) {
    DriverState& state = all.emplace_back(member->state);
    if (!member->plugin) continue;
    state.run = member->plugin->report();
    // A reload may have changed these.
    state.version = member->plugin->identity().version;
    state.interfaces = member->plugin->identity().interfaces;
    state.path = member->plugin->config().path;
    state.installed = member->plugin->config().installed;
  }
  return all;
}

asio::awaitable<void> DriverSet::shutdown() {
  async::CoroutineGroup ends(co_await asio::this_coro::executor);
  for (const auto& member : members_) {
    if (member->plugin) ends.start(member->plugin->end());
  }
  co_await ends.done();
}

}  // namespace skep::drivers
