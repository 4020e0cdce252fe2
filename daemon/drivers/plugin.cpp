// Starts a driver, either inside skepd or in a separate process, and forwards calls to it.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/plugin.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <boost/asio/this_coro.hpp>
#include <chrono>
#include <utility>
#include <vector>

#include "daemon/drivers/driver_process.hpp"
#include "daemon/drivers/driver_setup.hpp"
#include "daemon/drivers/in_process.hpp"
#include "daemon/drivers/supervisor.hpp"

namespace skep::drivers {
namespace {

namespace asio = boost::asio;

// Timeouts for the temporary process that loads a library only to read its flags and schemas.
constexpr std::chrono::milliseconds kInspectTimeout{10'000};
constexpr std::chrono::milliseconds kInspectExitTimeout{2'000};

bool names(const PluginIdentity& identity, std::string_view interface) {
  const std::vector<std::string>& all = identity.interfaces;
  return std::find(all.begin(), all.end(), interface) != all.end();
}

// Loads the driver's library in a temporary helper process, and returns what only that can tell.
asio::awaitable<Result<DriverFacts>> inspect(const PluginConfig* config,
                                             const PluginEnvironment* place,
                                             const CheckedFile* file,
                                             const PluginIdentity* identity,
                                             std::shared_ptr<CallTable> table) {
  host::HelperOptions options;
  options.program = place->helper;
  options.name = config->name;
  options.limits = config->limits;
  options.log_level = place->log_level;
  const asio::any_io_executor loop = co_await asio::this_coro::executor;
  SKEP_CO_TRY_ASSIGN(const std::shared_ptr<DriverProcess> process,
                     DriverProcess::begin(loop, *file, *identity, options, std::move(table),
                                          DriverProcess::OnLost()));
  const Status ready = co_await process->wait_until_ready(kInspectTimeout);
  const DriverFacts facts = process->facts();
  co_await process->end("it was only inspected", kInspectExitTimeout);
  if (!ready && ready.error().kind != ErrorKind::plugin_lost) co_return fail(ready.error());
  if (!ready) {
    co_return fail(ErrorKind::internal,
                   fmt::format("init_failed: {} dies while it is loaded ({}); look for its lines "
                               "in the log",
                               config->path, ready.error().message));
  }
  co_return facts;
}

// Fails if the driver's library can't run inside skepd.
Status check_in_process(const PluginConfig& config, const DriverFacts& facts) {
  if ((facts.flags & SKEP_PLUGIN_PROCESS_ONLY) == 0) return {};
  return fail(ErrorKind::invalid,
              fmt::format("init_failed: {} has its own language runtime and can't run in the "
                          "process of skepd; set isolation = \"process\"",
                          config.path));
}

asio::awaitable<Result<std::shared_ptr<DriverHost>>> start_in_process(
    PluginConfig config, PluginEnvironment place, CheckedFile file, PluginIdentity identity,
    std::shared_ptr<CallTable> table) {
  if (!config.shipped) {
    SKEP_CO_TRY_ASSIGN(const DriverFacts facts,
                       co_await inspect(&config, &place, &file, &identity, table));
    SKEP_CO_TRY(check_in_process(config, facts));
  }
  SKEP_CO_TRY_ASSIGN(const std::shared_ptr<InProcess> driver_host,
                     InProcess::load(config, std::move(file), std::move(identity), table));
  SKEP_CO_TRY(co_await driver_host->configure(std::move(place)));
  co_return driver_host;
}

// Calls an operation of the driver. This is a free function because the Plugin may be destroyed
// while the coroutine is suspended. Once the call has started, the DriverHost may be destroyed too.
asio::awaitable<Result<std::string>> call_host(std::shared_ptr<DriverHost> driver_host,
                                               std::shared_ptr<CallTable> table,
                                               const host::Operation& operation, std::string key,
                                               std::string request, CallOptions options) {
  if (!driver_host->has(operation)) {
    co_return fail(ErrorKind::unimplemented,
                   fmt::format("driver {} does not implement {} {}", table->log.name(),
                               operation.interface, operation.name));
  }
  co_return co_await make_call(std::move(driver_host), std::move(table), operation, std::move(key),
                               std::move(request), std::move(options));
}

}  // namespace

Isolation isolation_of(const PluginConfig& config, const PluginIdentity& identity) {
  if (config.isolation) return *config.isolation;
  constexpr std::array<std::string_view, 3> kTrusted = {SKEP_RUNTIME_1, SKEP_NETWORK_1, SKEP_LB_1};
  const bool kind = std::any_of(kTrusted.begin(), kTrusted.end(),
                                [&](std::string_view id) { return names(identity, id); });
  return config.shipped && kind ? Isolation::in_process : Isolation::process;
}

asio::awaitable<Result<PluginIdentity>> try_plugin(PluginConfig config, PluginEnvironment place) {
  SKEP_CO_TRY_ASSIGN(const CheckedFile file, open_file(config));
  SKEP_CO_TRY_ASSIGN(const PluginIdentity identity, host::read_note(file));
  const auto table = std::make_shared<CallTable>(config.name, place.log_level);
  SKEP_CO_TRY_ASSIGN(const DriverFacts facts,
                     co_await inspect(&config, &place, &file, &identity, table));
  if (isolation_of(config, identity) == Isolation::in_process)
    SKEP_CO_TRY(check_in_process(config, facts));
  SKEP_CO_TRY(check_config(config, facts.config_schema));
  co_return identity;
}

Plugin::Plugin(std::shared_ptr<CallTable> table, std::shared_ptr<DriverHost> driver_host,
               Isolation isolation)
    : table_(std::move(table)), host_(std::move(driver_host)), isolation_(isolation) {}

asio::awaitable<Result<std::unique_ptr<Plugin>>> Plugin::begin(PluginConfig config,
                                                               PluginEnvironment place,
                                                               std::function<void()> changed) {
  SKEP_CO_TRY_ASSIGN(CheckedFile file, open_file(config));
  SKEP_CO_TRY_ASSIGN(PluginIdentity identity, host::read_note(file));
  const Isolation isolation = isolation_of(config, identity);
  auto table = std::make_shared<CallTable>(config.name, place.log_level, place.history);
  std::shared_ptr<DriverHost> driver_host;
  if (isolation == Isolation::in_process) {
    SKEP_CO_TRY_ASSIGN(
        driver_host, co_await start_in_process(std::move(config), std::move(place), std::move(file),
                                               std::move(identity), table));
  } else {
    const asio::any_io_executor loop = co_await asio::this_coro::executor;
    const auto supervisor = std::make_shared<Supervisor>(loop, std::move(config), std::move(place),
                                                         table, std::move(changed));
    supervisor->begin(std::move(file), std::move(identity));
    driver_host = supervisor;
  }
  co_return std::unique_ptr<Plugin>(
      new Plugin(std::move(table), std::move(driver_host), isolation));
}

Plugin::~Plugin() {
  host_->stop();
}

asio::awaitable<Result<std::string>> Plugin::call(const host::Operation& operation, std::string key,
                                                  std::string request, CallOptions options) {
  return call_host(host_, table_, operation, std::move(key), std::move(request),
                   std::move(options));
}

// Defined out of line, so that tests/fuzz/driver_fuzz.cpp can replace it.
PluginIdentity Plugin::identity() const {
  return host_->identity();
}

bool Plugin::has(std::string_view interface) const {
  return names(host_->identity(), interface);
}

}  // namespace skep::drivers
