// A loaded driver, callable from a coroutine whether it runs in skepd or in its own process.
//
// The coroutine always resumes on its own executor, whether the driver completes an operation
// inline, later or from another thread, or dies. Calls with the same ordering key, such as a
// container's id, run one at a time, in order. The next call starts when the driver's function
// returns, even if its operation is still pending: a container's `wait` must not block its `stop`.
//
// Normally a driver runs in a separate process, and skepd only reads the metadata in its ELF note.
// If it crashes, hangs or misbehaves, its calls in flight fail and it is restarted
// (supervisor.hpp). An in-process driver (in_process.hpp) is trusted like the daemon.
//
// Everything runs on the loop, a single-threaded executor. Destroy plugins before the io_context
// that their callers run on.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/drivers/driver_host.hpp"
#include "daemon/drivers/pending_call.hpp"
#include "daemon/drivers/plugin_config.hpp"
#include "daemon/drivers/restore_plan.hpp"
#include "lib/host/catalog.hpp"
#include "lib/host/note.hpp"

namespace skep::drivers {

using host::CheckedFile;
using host::PluginIdentity;

// Chooses whether a driver runs inside skepd or in a helper process. Unless `config` says
// otherwise, only skep's own runtime, network and balancer drivers run inside.
Isolation isolation_of(const PluginConfig& config, const PluginIdentity& identity);

// Checks what can be checked without configuring the driver: its file, that it loads in a helper, and that
// `config` fits its schema. Returns its identity. Errors: the refusals of Plugin::begin().
boost::asio::awaitable<Result<PluginIdentity>> try_plugin(PluginConfig config,
                                                          PluginEnvironment place);

class Plugin {
 public:
  // Checks the library file, reads the metadata in its ELF note, and starts and configures the
  // driver. If the driver runs in its own process, use await_first_start() to wait for that
  // process. Fails only for problems that the operator must fix: those in lib/host/note.hpp,
  // `config_rejected` and `init_timed_out`. A process that dies during startup is not an error:
  // report() shows it, and it is restarted. `changed` is called on the event loop when report()'s
  // state changes. This function blocks the loop while it copies the file, and while it loads the
  // library of a driver that runs inside skepd.
  static boost::asio::awaitable<Result<std::unique_ptr<Plugin>>> begin(
      PluginConfig config, PluginEnvironment place, std::function<void()> changed = {});
  // Waits until the driver is up, its process has died, or its file or configuration is rejected.
  // Only rejection is an error, and leaves the plugin unusable. If the deadline `until` passes
  // first, this returns success and the driver keeps starting. Calls to the driver then wait for
  // it, and report() shows a later rejection as it would a crash.
  boost::asio::awaitable<Status> await_first_start(std::optional<base::MonoTime> until = {}) {
    return host_->await_first_start(until);
  }

  // Cancels what is in flight (its callers get ErrorKind::cancelled). May block for seconds, see
  // DriverHost::stop().
  ~Plugin();
  Plugin(const Plugin&) = delete;
  Plugin& operator=(const Plugin&) = delete;

  // Runs one operation and returns the reply document or the driver's error. Calls with the same
  // non-empty `key` run in order. On cancellation or timeout the driver is asked to stop, and the
  // call returns at once with ErrorKind::cancelled or deadline. It may still have taken effect, so
  // reread the state it changes. Other errors: unimplemented if the driver lacks the operation,
  // plugin_lost if it died during the call, and unavailable if it is unhealthy. `operation` must
  // outlive the call, as those from SKEP_OPERATION do.
  boost::asio::awaitable<Result<std::string>> call(const host::Operation& operation,
                                                   std::string key, std::string request,
                                                   CallOptions options);

  // Whether the driver declares this interface ("skep.volume/1").
  bool has(std::string_view interface) const;

  // Tells the driver which of its objects (containers, networks, ...) exist, as listed by `source`:
  // now and after each driver restart. Replaces any previous source. See restore_plan.hpp.
  boost::asio::awaitable<Status> restore_from(RestoreSource source) {
    return host_->restore_from(std::move(source));
  }
  // Drops the callback given to restore_from(); call this before the callback becomes invalid. A
  // driver that restarts afterwards isn't told which objects exist, so it must not remove any.
  void forget_source() { host_->forget_source(); }
  // Reloads the file and the configuration. ErrorKind::conflict means that skepd must be restarted.
  boost::asio::awaitable<Status> reload(PluginConfig fresh) {
    return host_->reload(std::move(fresh));
  }
  // Notifies the driver that the node is shutting down, and gracefully stops its process if it has
  // one.
  boost::asio::awaitable<void> end() { return host_->end(); }
  // Stops the driver for good, as the destructor does. Later calls fail.
  void stop() { host_->stop(); }

  void set_log_level(int32_t level) { host_->set_log_level(level); }
  int32_t log_level() const { return table_->log.level(); }

  PluginIdentity identity() const;
  PluginConfig config() const { return host_->config(); }
  DriverFacts facts() const { return host_->facts(); }
  Isolation isolation() const { return isolation_; }
  RunReport report() const { return host_->report(); }
  const CallMetrics& metrics() const { return table_->metrics; }
  const DriverMetrics& driver_metrics() const { return table_->driver_metrics; }
  // The plugin's name in the configuration.
  const std::string& name() const { return table_->log.name(); }

 private:
  Plugin(std::shared_ptr<CallTable> table, std::shared_ptr<DriverHost> driver_host,
         Isolation isolation);

  std::shared_ptr<CallTable> table_;
  std::shared_ptr<DriverHost> host_;
  const Isolation isolation_;
};

}  // namespace skep::drivers
