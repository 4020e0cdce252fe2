// DriverHost: the common interface for running a driver, either in this process (in_process.hpp) or
// in a separate one (supervisor.hpp).
//
// Each call that a DriverHost receives is already registered in the table of pending calls
// (CallTable). The DriverHost must report the call's result to that table. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/types.h>

#include <boost/asio/awaitable.hpp>
#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "core/base/result.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/drivers/pending_call.hpp"
#include "daemon/drivers/plugin_config.hpp"
#include "daemon/drivers/restore_plan.hpp"
#include "lib/host/catalog.hpp"
#include "lib/host/note.hpp"

namespace skep::drivers {

enum class RunState : uint8_t {
  serving,
  restarting,  // its process was lost or failed to start; a restart is due soon
  unhealthy,   // lost too often: calls are rejected, and restarts are tried periodically
  ended,
};

struct RunReport {
  RunState state = RunState::serving;
  std::string reason;  // explains any state but serving
  pid_t pid = 0;       // 0: it currently has no process of its own
  uint64_t restarts = 0;
  uint64_t recent_losses = 0;  // recent process deaths, counted by the circuit breaker
  std::string last_loss = {};  // how its last process ended; empty if none has
  uint64_t reloads = 0;        // those of `restarts` that were asked for
  // Says which object it has failed to restore, for a caller that then unloads it. Empty: none.
  std::string refusal = {};
};

// Opens and verifies the plugin file. Makes an immutable in-memory copy unless `debug` is set.
Result<host::CheckedFile> open_file(const PluginConfig& config);

// Facts about a driver that are known only once its library is loaded. They aren't in the library's
// ELF note, the metadata that skepd can read from the file without loading it.
struct DriverFacts {
  bool known = false;          // the library was loaded at least once; else the rest is unset
  std::string config_schema;   // JSON text; empty: none
  std::string options_schema;  // JSON text; empty: none
  uint32_t flags = 0;          // SKEP_PLUGIN_*
};

class DriverHost : public Callee {
 public:
  // Whether the driver implements the operation. Before the library is first loaded, this only
  // checks that its ELF note lists the operation's interface.
  virtual bool has(const host::Operation& operation) const = 0;
  virtual host::PluginIdentity identity() const = 0;
  virtual PluginConfig config() const = 0;
  virtual DriverFacts facts() const = 0;
  virtual RunReport report() const = 0;
  virtual void set_log_level(int32_t level) = 0;

  // Waits until the driver's first start has succeeded or failed, but not beyond `until`.
  virtual boost::asio::awaitable<Status> await_first_start(std::optional<base::MonoTime> until) = 0;
  // Registers the callback `source`, which lists the driver's objects (containers, networks, ...),
  // and tells the driver about them now. Fails if that can't be completed. Errors for single
  // objects go to the callback RestorePlan::told instead.
  virtual boost::asio::awaitable<Status> restore_from(RestoreSource source) = 0;
  virtual void forget_source() = 0;
  // Reloads the file and the configuration. On error nothing changes.
  virtual boost::asio::awaitable<Status> reload(PluginConfig fresh) = 0;
  // Notifies the driver that the node is shutting down (skep.base/1 shutdown, best effort).
  virtual boost::asio::awaitable<void> end() = 0;
  // Stops permanently: waiters get ErrorKind::cancelled and nothing new starts. May block for
  // seconds while the driver finishes its calls. Idempotent.
  virtual void stop() = 0;
};

}  // namespace skep::drivers
