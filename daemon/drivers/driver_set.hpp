// This node's drivers: which are loaded, which were rejected and why, and what each can do.
//
// Loading never fails as a whole. A missing or rejected plugin stays in the list with its reason,
// and callers get that reason as an Error naming the plugin. A node without a network driver still
// answers `skep node ls`.
//
// Drivers start and stop concurrently. Loading waits for the runtime and network drivers: without
// them a node can't run tasks. Any other slow driver keeps starting in the background, and calls to
// it wait.
//
// Drivers come and go while skepd runs. A removed driver's client stays valid, and its calls fail.
//
// All calls run on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/base/result.hpp"
#include "daemon/base/async/name_locks.hpp"
#include "daemon/drivers/balancer_choice.hpp"
#include "daemon/drivers/balancer_driver.hpp"
#include "daemon/drivers/driver_host.hpp"
#include "daemon/drivers/network_driver.hpp"
#include "daemon/drivers/plugin_config.hpp"
#include "daemon/drivers/runtime_driver.hpp"
#include "daemon/drivers/volume_driver.hpp"

namespace skep::drivers {

class Plugin;

enum class ProbeState : uint8_t { unknown, ready, not_ready, broken };

// A driver's state, as shown by `plugin ls`.
struct DriverState {
  std::string name;                     // as configured
  std::string path;                     // as configured
  std::string id;                       // from the ELF note; empty if rejected before reading it
  std::string version;                  // from the ELF note
  std::vector<std::string> interfaces;  // from the ELF note
  std::optional<Error> refused;         // why it is not in use
  Isolation isolation = Isolation::process;
  RunReport run;  // current; unset if it was rejected
  ProbeState probe = ProbeState::unknown;
  std::string reason;                       // of the last probe
  bool shipped = false, installed = false;  // as in PluginConfig
  bool private_tunnel = false;              // as in BalancerDriver

  bool unhealthy() const { return !refused && run.state == RunState::unhealthy; }
};

struct DriverSetOptions {
  // Names of balancers in the order they are tried.
  std::vector<std::string> lb;
  // Callbacks for the reloads. `fresh_lb` rereads the list `lb`, and `fresh_configs` the configurations of
  // all drivers. `swap_lb` moves the traffic to the newly chosen balancer (Agent::swap_balancer()).
  std::function<Result<std::vector<std::string>>()> fresh_lb;
  std::function<boost::asio::awaitable<Status>()> swap_lb;
  std::function<Result<std::vector<PluginConfig>>()> fresh_configs;
  // Called with a driver's name when it was added after load(), and before it is removed.
  std::function<void(const std::string&name)> added, removing;
  // Called when a reload has ended.
  std::function<void()> reloaded;
  // Called on the loop when a driver becomes healthy or unhealthy, or resumes serving.
  std::function<void()> changed;
  // How long load() waits for drivers to start and answer a probe, counted from when it has
  // launched the last of them. Runtime and network drivers aren't subject to this limit. If a
  // driver's start fails after this time, that is handled like a crash of its process, and doesn't
  // affect load().
  std::chrono::milliseconds start_timeout{3'000};
};

class DriverSet {
 public:
  // Loads and configures all of `configs`, and probes each driver that starts in time. Logs the
  // outcomes in order. Blocks the loop while checking files and linking libraries, so call it only
  // at startup.
  static boost::asio::awaitable<std::unique_ptr<DriverSet>> load(
      std::vector<PluginConfig> configs, PluginEnvironment place,
      DriverSetOptions options = DriverSetOptions());
  // Stops every driver; see Plugin's destructor. Kernel state and containers remain.
  ~DriverSet();
  DriverSet(const DriverSet&) = delete;
  DriverSet& operator=(const DriverSet&) = delete;

  // The driver with skep.runtime/1. The pointer is valid while the set lives. Errors: unavailable if
  // there is none; conflict if there are several.
  Result<RuntimeDriver*> runtime();
  // The network driver whose plugin id or configured name is `id` ("net-bridge").
  Result<NetworkDriver*> network(std::string_view id);
  // The configured names of all network drivers in use, in the order of the config.
  std::vector<std::string> network_names() const;
  // All volume drivers in use, in the order of the config. The pointers are valid while the set
  // lives.
  struct VolumeMember {
    std::string id;    // of the plugin
    std::string name;  // as configured
    VolumeDriver* driver = nullptr;
  };
  std::vector<VolumeMember> volumes();
  // Loads and probes the driver, or reloads the one that has its name. A new driver that is refused isn't
  // kept. `wait` says whether a slow start is awaited. Errors: the refusal; those of Plugin::reload(); conflict
  // if the change needs a restart of skepd.
  enum class Wait : uint8_t { briefly, patiently };
  boost::asio::awaitable<Status> apply(PluginConfig config, Wait wait = Wait::patiently);
  // Stops the driver with this configured name, if there is one. Requires: it isn't the balancer in use.
  boost::asio::awaitable<void> remove(std::string name);
  // The loaded plugin with this id or configured name, for skep.base/1 calls. Names take
  // precedence.
  Result<Plugin*> plugin(std::string_view id);
  // The balancer in use. Fails if none is configured or none is ready; the error says why.
  Result<BalancerDriver*> lb();
  const LbChoice& lb_choice() const { return lb_choice_; }
  // All balancers that are loaded, by name. The pointers are valid while the set lives.
  std::map<std::string, BalancerDriver*> balancers();
  // Picks a balancer from the currently configured list, and returns once it carries the traffic.
  // Keeps the current balancer if the list is unusable or the new one doesn't come up.
  boost::asio::awaitable<Status> reload_balancers();

  // Asks all drivers concurrently whether they are healthy. Never fails: problems appear in
  // states(). Ends with choose_lb().
  boost::asio::awaitable<void> probe();
  // The same for the driver with this configured name.
  boost::asio::awaitable<void> probe(std::string name);
  // Chooses a balancer if none is in use yet, or if the one in use has become unhealthy.
  void choose_lb();
  // The delay before the next probe(): at most ten seconds, less while a driver isn't ready, and
  // zero if a driver hasn't been probed since it started. Ask again after the `changed` callback.
  std::chrono::milliseconds probe_pause() const;
  std::vector<DriverState> states() const;
  // The state of the driver with this configured name.
  std::optional<DriverState> state(std::string_view name) const;
  // Its newest lines, also if it was refused or removed. Null if no driver has had this name.
  const LogHistory* history(const std::string& name) const;
  // Rereads the plugin's configuration, and applies it. A setting that was removed reverts to its default,
  // as on a fresh start. Errors: those of apply(); not_found.
  boost::asio::awaitable<Status> reload(std::string name);
  // Loads the drivers that are new in the configuration or were refused, reloads the installed ones whose section has changed, and then does reload_balancers().
  // Goes on after an error, and returns the first.
  boost::asio::awaitable<Status> reload_all();

  // Notifies all drivers concurrently that the node is shutting down (skep.base/1 shutdown, best
  // effort).
  boost::asio::awaitable<void> shutdown();

 private:
  struct Member;

  DriverSet(const boost::asio::any_io_executor& loop, DriverSetOptions options);
  Member* find(std::string_view id) const;
  boost::asio::awaitable<void> await_start();
  void log_drivers() const;
  PluginEnvironment place_for(const std::string& name);
  boost::asio::awaitable<Status> add(PluginConfig config, Wait wait);
  Result<std::vector<PluginConfig>> fresh_configs() const;
  void take_choice(LbChoice choice);

  DriverSetOptions options_;
  std::vector<std::shared_ptr<Member>> members_;
  std::vector<std::shared_ptr<Member>>
      unlisted_;  // those that add() is starting, and the removed ones
  std::map<std::string, std::shared_ptr<LogHistory>> histories_;  // by name
  async::NameLocks locks_;  // by name, for apply() and remove()
  PluginEnvironment place_;
  LbChoice lb_choice_;
  std::weak_ptr<LbChoice> lb_swap_;  // the choice to return to, while a swap runs
};

}  // namespace skep::drivers
