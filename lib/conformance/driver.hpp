// The driver under test, as conformance cases call it. The interface is the same whether it runs in
// a helper process or in this one.
//
// A Ledger records all the driver's output: completions, stream items, log lines, metrics. Contract
// violations such as a second completion, an item after completion or a reply that doesn't match
// its schema don't fail the current call. They are collected as Observations, and reported
// separately under the rule that they break. All calls must come from one thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "lib/conformance/kit.hpp"
#include "lib/conformance/outcome.hpp"
#include "lib/host/helper.hpp"
#include "lib/host/instance.hpp"
#include "lib/host/note.hpp"
#include "lib/schema/documents.hpp"

namespace skep::conformance {

class Crumb;
class Engine;
class Ledger;

// A rule violation seen while a case was testing something else.
struct Observation {
  int rule = 0;
  std::string text;
};

// The driver library under test, and how to run it. Filled in without running any of its code.
struct Plugin {
  std::string path;
  host::PluginIdentity identity;
  // True for a network or load balancer driver. Such a driver must never run in the network
  // namespace of the user who runs the tests, so call leave_network() before loading it.
  bool changes_network = false;
  Mode mode = Mode::process;
  std::string host_program;
  int64_t timeout_ms = 0;
  json config;                   // for configure; null: derived from the schema
  json facts;                    // the profile; an object
  std::shared_ptr<Crumb> crumb;  // may be null
};

// Builds a Plugin from the file, mode, configuration, profile and helper program in `options`. Runs
// nothing.
Result<Plugin> plugin_of(const KitOptions& options);

// The given timeout, capped by the user's limit.
std::chrono::milliseconds at_most(const Plugin& plugin, int64_t timeout_ms);

// A test object, such as a volume or a network, with what skepd would store about it.
struct Object {
  std::string id;
  json handle;                          // from the creating call; null until then
  std::map<std::string, json> replies;  // of completed calls, by name
  json memory = json::object();         // free for the kind's own use
};

struct LogLine {
  uint64_t number = 0;  // of the operation; 0: none
  int32_t level = 0;
  std::string text;
};

// The deadline that the driver is given for a call, and how long the test waits for its result.
struct CallOptions {
  std::optional<int64_t> deadline_ms;  // from now; absent: the operation's own
  std::optional<int64_t> timeout_ms;   // absent: deadline plus a margin
};

// Settings for a new instance, other than its configuration.
struct LoadOptions {
  host::HostShape shape;
  int64_t memory_bytes = int64_t{512} << 20;
  // Load the library from its own path, not from an in-memory copy, so that a debugger finds its
  // symbols.
  bool debug = false;
};

class Driver {
 public:
  // Creates `folder` with the subdirectories run and data. A second Driver on the same folder acts
  // as a restart of the first.
  Driver(const Plugin& plugin, Mode mode, std::string folder,
         std::vector<Observation>& observations);
  ~Driver();
  Driver(const Driver&) = delete;
  Driver& operator=(const Driver&) = delete;

  // ---- lifecycle. Errors carry the plugin host's messages.
  // Loads the library and creates a driver instance, without configuring it.
  Status load(const LoadOptions& options = {});
  // Calls `configure` with `config` (or default_config()), this driver's folders and a node name.
  Outcome configure(const std::optional<json>& config = std::nullopt);
  Outcome restore(const json& request);  // {"id", "handle", ..}
  Outcome restore_done(const std::vector<std::string>& ids);
  // Probes until the driver is ready. Fails if it reports broken, or after 10 s.
  Status until_ready();
  // Starts a driver that has no objects to restore: loads it, configures it, calls restore_done
  // with an empty list, and waits until it is ready.
  Status start(const LoadOptions& options = {});
  // Shuts the driver down gracefully: cancels open-ended calls (streams, waits), then stops the
  // instance and any helper process that hosts it. Does nothing if no driver is loaded.
  void drop();
  // Kills the driver's process with SIGKILL, and waits for it to exit. Requires: the driver runs in
  // a separate process (Mode::process).
  void kill();
  // Calls kill() if the driver has a process of its own, and otherwise drop().
  void stop();

  bool loaded() const { return engine_ != nullptr; }
  // Describes how the driver's process ended, if it exited or crashed by itself. Empty while that
  // process runs, and if the driver runs inside this process.
  std::string lost() const;

  // ---- what the library declares. Requires loaded().
  bool has(const host::Operation& operation) const;
  const std::string& config_schema() const;
  const std::string& options_schema() const;
  pid_t pid() const;  // of the driver's process
  // The configuration that the user gave (Plugin::config), or else the defaults from the driver's
  // configuration schema.
  json default_config() const;

  // ---- operations
  Outcome call(const host::Operation& operation, const json& request, const CallOptions& = {});
  Outcome call_text(const host::Operation& operation, std::string_view request,
                    const CallOptions& = {});
  // These start a driver call without waiting for its result. Pass the returned call number to
  // wait(), item() and cancel().
  uint64_t begin(const host::Operation& operation, const json& request, const CallOptions& = {});
  uint64_t begin_text(const host::Operation& operation, std::string_view request,
                      const CallOptions& = {});
  // Waits for completion. The timeout defaults to the one given to begin().
  Outcome wait(uint64_t number, std::optional<int64_t> timeout_ms = std::nullopt);
  bool ended(uint64_t number);  // without waiting
  // The stream's next item, or nullopt on timeout or at the end of the stream.
  std::optional<json> item(uint64_t number, int64_t timeout_ms = 5'000);
  void cancel(uint64_t number);
  // Waits `for_ms`, and records whatever the driver sends meanwhile. Tests use it to check that the
  // driver sends nothing that it shouldn't.
  void listen(int64_t for_ms);

  // ---- driver output
  std::vector<LogLine> log() const;  // and standard error, as lines of level info
  std::map<std::string, int64_t> metrics() const;
  void set_log_level(int32_t level);

  // ---- the driver's directories: absolute paths that exist
  const std::string& folder() const { return folder_; }
  std::string run_dir() const { return folder_ + "/run"; }
  std::string data_dir() const { return folder_ + "/data"; }

 private:
  Outcome outcome_of(uint64_t number);
  void watch(const Outcome& outcome, bool lacks_reason);

  const Plugin& plugin_;
  const Mode mode_;
  const std::string folder_;
  std::vector<Observation>& observations_;
  std::unique_ptr<Engine> engine_;
  Ledger* ledger_ = nullptr;
  // One Ledger (a record of the driver's output) for each driver instance that was started. If the
  // driver runs inside this process, they are never freed: its threads may still write to them.
  std::vector<std::unique_ptr<Ledger>> ledgers_;
};

// These look up a driver operation by name; the operation must exist. base() is a shorthand for
// skep.base/1, the interface common to all drivers, as in base("probe").
const host::Operation& operation_of(std::string_view interface, std::string_view name);
inline const host::Operation& base(std::string_view name) {
  return operation_of(SKEP_BASE_1, name);
}

// The JSON schemas of all driver requests and replies, compiled at the first call.
const schema::Documents& documents();

}  // namespace skep::conformance
