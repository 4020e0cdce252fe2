// Inside the helper process that runs a driver: tracks the calls received from the parent process,
// and forwards the driver's output to it.
//
// Each call's id is kept until the driver completes the call. So a duplicate, late or unknown
// completion is caught here, and reaches the parent only as a reported violation.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "lib/host/instance.hpp"
#include "lib/host/process/output.hpp"

namespace skep::host {

// Forwards the driver's callbacks to the parent process. Never destroyed. [any-thread]
class HostLink : public Listener {
 public:
  HostLink(Output& output, int32_t level) : output_(output), log_level_(level) {}

  // Registers a call received from the parent process. `number` is its id.
  void begin(uint64_t number, int64_t deadline_ms);
  // Marks the call as passed to the driver. Returns false if it was already cancelled.
  bool start(uint64_t number);
  // Cancels the call. Returns true if it was passed to the driver, which should then be notified.
  bool cancel(uint64_t number);
  // Cancels all calls. Returns the ids of those that were already passed to the driver.
  std::vector<uint64_t> cancel_all();
  // Fails a call that was never passed to the driver, with SKEP_E_CANCELLED. Does nothing if the
  // call has already completed.
  void refuse(uint64_t number);
  // Flow control: records that the parent process has read `count` more items of this stream.
  void taken(uint64_t number, int64_t count);
  void set_log_level(int32_t level) { log_level_ = level; }
  // Blocks until nothing is in flight and every completion has been sent.
  void wait_until_idle();

  void completed(uint64_t number, skep_status status, std::string_view reply,
                 std::string_view error) override;
  bool emitted(uint64_t number, std::string_view item) override;
  bool cancelled(uint64_t number) override;
  int64_t deadline_ms(uint64_t number) override;
  void logged(uint64_t number, int32_t level, std::string_view message) override;
  void misbehaved(uint64_t number, Violation kind, std::string_view how) override;
  int32_t log_level() override { return log_level_; }
  void metric(std::string_view name, int64_t value, bool set) override;

 private:
  // Sends the call's result to the parent process. Returns false if the call isn't in flight.
  bool end(uint64_t number, skep_status status, std::string_view reply, std::string_view error);

  struct InFlight {
    int64_t deadline_ms = kNoDeadline;
    int64_t unread = 0;  // items that the host has not read yet
    bool started = false;
    bool cancelled = false;
  };

  Output& output_;
  std::atomic<int32_t> log_level_;
  std::mutex mutex_;
  std::condition_variable idle_;
  std::unordered_map<uint64_t, InFlight> in_flight_;
  size_t leaving_ = 0;  // completions being sent
};

}  // namespace skep::host
