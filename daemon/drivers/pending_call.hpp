// Tracks the calls in flight to one driver, whether it runs in skepd or in its own process.
//
// A call has two sides: the coroutine that waits on the loop, and the code that executes it on any
// thread. They share a PendingCall, which has its own mutex. Results reach the coroutine by being
// posted to its executor, and are dropped once the coroutine has stopped waiting.
//
// Each call has a number that is never reused. So a driver that completes a call twice, or long
// after the caller gave up, is detected and logged.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "core/base/result.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/drivers/plugin_log.hpp"
#include "daemon/drivers/plugin_metrics.hpp"
#include "lib/host/catalog.hpp"
#include "skep/abi.h"

namespace skep::drivers {

using host::kNoDeadline;

inline constexpr int64_t kCallDeadlineMsDefault = 30'000;

struct CallOptions {
  // Milliseconds from now until the caller gives up with ErrorKind::deadline; kNoDeadline for none.
  int64_t deadline_ms = kCallDeadlineMsDefault;
  // Called on the loop for each stream item, in order, before the call completes. The text is
  // borrowed.
  std::function<void(std::string_view)> on_item;
};

// A call in flight.
struct PendingCall {
  // The fields up to `begun` are set before other threads see the call, and never change.
  uint64_t number = 0;
  const host::Operation* operation = nullptr;
  int64_t deadline_ms = kNoDeadline;  // CLOCK_MONOTONIC
  std::string key;
  std::string request;
  base::MonoTime begun;

  std::atomic<bool> cancelled = false;

  // `mutex` guards the three fields after it.
  std::mutex mutex;
  boost::asio::any_io_executor executor;          // empty without a waiter
  std::function<void(std::string_view)> on_item;  // called on the loop only
  size_t items_queued = 0;

  // The fields below may be used only on the event loop's thread.
  boost::asio::steady_timer* alarm = nullptr;  // of the waiting coroutine
  std::optional<Result<std::string>> outcome;
};

// Executes driver calls. Implemented by DriverHost and DriverProcess. Runs on the loop.
class Callee {
 public:
  virtual ~Callee() = default;
  // Starts `call`, which is already registered in the CallTable. The implementation must eventually
  // report the call's outcome to that table. Never blocks.
  virtual void start(std::shared_ptr<PendingCall> call) = 0;
  // The caller has stopped waiting for this call.
  virtual void give_up(uint64_t number) = 0;
};

class CallTable {
 public:
  CallTable(std::string plugin_name, int32_t log_level,
            std::shared_ptr<LogHistory> history = nullptr);

  // The methods from here to wait_until_idle() may be called on any thread.
  std::shared_ptr<PendingCall> begin(boost::asio::any_io_executor executor,
                                     const host::Operation& operation, std::string key,
                                     std::string request, CallOptions options);
  // Completes call `number`. Returns false if it isn't in flight.
  bool finish(uint64_t number, Result<std::string> outcome);
  // Like finish(), but takes the driver's raw result. Completing a call that isn't in flight is
  // logged as a driver bug.
  void complete(uint64_t number, skep_status status, std::string_view reply,
                std::string_view error);
  // Delivers a stream item to the waiting caller. Returns true if so many items are queued that the
  // driver should pause.
  bool emit(uint64_t number, std::string_view item);
  bool is_cancelled(uint64_t number);
  int64_t deadline_ms(uint64_t number);
  // Cancels every call, wakes the waiters and returns the call numbers.
  std::vector<uint64_t> cancel_all();
  // Waits until all calls have completed. Returns false on timeout.
  bool wait_until_idle(std::chrono::milliseconds timeout);

  // Records a driver-defined metric.
  void note_metric(std::string_view name, int64_t value, bool set);

  PluginLog log;
  DriverMetrics driver_metrics;
  CallMetrics metrics;  // on the loop only

 private:
  std::shared_ptr<PendingCall> find(uint64_t number);

  std::mutex mutex_;
  std::condition_variable idle_;
  uint64_t last_number_ = 0;
  std::unordered_map<uint64_t, std::shared_ptr<PendingCall>> calls_;
};

// Checks the sizes of `key` and `request`, runs the call, and returns the reply or the driver's
// error. On timeout or cancellation it returns at once with ErrorKind::deadline or
// ErrorKind::cancelled, and notifies `callee` if that still exists.
boost::asio::awaitable<Result<std::string>> make_call(std::shared_ptr<Callee> callee,
                                                      std::shared_ptr<CallTable> table,
                                                      const host::Operation& operation,
                                                      std::string key, std::string request,
                                                      CallOptions options);

}  // namespace skep::drivers
