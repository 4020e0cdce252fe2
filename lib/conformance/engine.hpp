// An Engine runs the driver during a conformance case, in a helper process or in this one. It only
// forwards calls and checks nothing. A Ledger records the driver's output for class Driver to read.
//
// With a helper process, the Ledger is written on the case's thread; in-process, by the driver's
// own threads. It lives as long as the process, because those threads may call back late.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "lib/conformance/driver.hpp"

namespace skep::conformance {

using Clock = std::chrono::steady_clock;

struct Entry {
  const host::Operation* operation = nullptr;
  std::string request;
  Clock::time_point begun;
  Clock::time_point give_up_at;
  int64_t deadline_ms = host::kNoDeadline;  // CLOCK_MONOTONIC
  bool cancelled = false;
  bool ended = false;
  Clock::time_point end;
  skep_status status = SKEP_E_INTERNAL;
  std::string reply;
  std::string error;
  bool lacks_reason = false;  // the driver gave no message, so the plugin host wrote `error`
  std::deque<std::string> items;
};

// Records a driver instance's replies, stream items, log lines and metrics. [any-thread]
class Ledger final : public host::Listener {
 public:
  uint64_t open(Entry entry);
  void completed(uint64_t number, skep_status status, std::string_view reply,
                 std::string_view error) override;
  bool emitted(uint64_t number, std::string_view item) override;
  bool cancelled(uint64_t number) override;
  int64_t deadline_ms(uint64_t number) override;
  int32_t log_level() override;
  void logged(uint64_t number, int32_t level, std::string_view message) override;
  void misbehaved(uint64_t number, host::Violation kind, std::string_view how) override;
  void metric(std::string_view name, int64_t value, bool set) override;
  // Called when the driver's process has died. Fails all unfinished calls with PLUGIN_LOST.
  void lost(std::string_view how);
  // Marks the driver instance as destroyed: any further output violates the contract.
  void close();

  // Calls `read(*this)` while holding mutex_, and returns its result.
  template <class Function>
  auto with(Function&& read) {
    const std::lock_guard lock(mutex_);
    return read(*this);
  }
  // Blocks until `done()` is true; false on timeout. Only for a driver that runs on other threads.
  bool wait_until(const std::function<bool()>& done, Clock::time_point until);

  // The members below are guarded by mutex_, so access them only in a callback of with().
  std::map<uint64_t, Entry> entries;
  std::vector<LogLine> lines;
  std::map<std::string, int64_t> metrics;
  std::vector<Observation> seen;
  std::optional<std::string> how_lost;
  int32_t wanted_level = SKEP_LOG_DEBUG;

 private:
  void note(int rule, std::string text) { seen.push_back({rule, std::move(text)}); }

  std::mutex mutex_;
  std::condition_variable changed_;
  uint64_t last_ = 0;
  bool closed_ = false;
};

struct Loaded {
  std::vector<const host::Operation*> present;
  std::string config_schema;
  std::string options_schema;
  pid_t pid = 0;
};

class Engine {
 public:
  virtual ~Engine() = default;
  virtual void call(const host::Operation& operation, uint64_t number, std::string_view key,
                    int64_t deadline_ms, std::string_view request) = 0;
  virtual void cancel(uint64_t number) = 0;
  virtual void set_log_level(int32_t level) = 0;
  // Waits until `done()` is true, and returns false on timeout. `done` runs under the lock of the
  // Ledger, the object that records the driver's replies and other output.
  virtual bool wait_until(const std::function<bool()>& done, Clock::time_point until) = 0;
  // Stops the instance gracefully. Returns false if it didn't stop and was abandoned or killed.
  virtual bool end() = 0;
  virtual void kill() = 0;
  const Loaded& loaded() const { return loaded_; }

 protected:
  Loaded loaded_;
};

// These two start a driver instance and wait until it is up: start_helper() in a child process,
// start_here() in this process. `ledger` records the driver's output, and must live as long as the
// process.
Result<std::unique_ptr<Engine>> start_helper(const Plugin& plugin, const LoadOptions& options,
                                             Ledger& ledger);
Result<std::unique_ptr<Engine>> start_here(const Plugin& plugin, const LoadOptions& options,
                                           Ledger& ledger);

int64_t monotonic_ms();
// Chooses what dlopen loads: the original path if `debug`, otherwise a sealed in-memory copy.
host::CheckedFile::LoadBy load_by(bool debug);

}  // namespace skep::conformance
