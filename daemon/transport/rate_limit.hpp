// A token bucket that limits the rate of expensive requests, and a rate-limited logger.
//
// The caller passes in the time. The bucket starts full.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "daemon/base/clock.hpp"

namespace skep::transport {

struct Rate {
  double per_second = 0;
  double burst = 0;  // how many at once after a pause
};

class PermitBucket {
 public:
  using TimePoint = base::MonoTime;
  using Duration = std::chrono::nanoseconds;
  explicit PermitBucket(Rate rate) : rate_(rate), permits_(rate.burst) {}

  // Takes one permit. Returns false if none is left, meaning that the rate limit is exceeded.
  bool take(TimePoint now) { return reserve(now, 1, Duration(0)).has_value(); }

  // Takes `count` permits, borrowing from the future if needed, and returns the time to wait for
  // them. Takes nothing and returns nullopt if that would be longer than `wait_max`.
  std::optional<Duration> reserve(TimePoint now, double count, Duration wait_max) {
    if (last_ != TimePoint()) {
      const std::chrono::duration<double> passed = now - last_;
      permits_ = std::min(rate_.burst, permits_ + passed.count() * rate_.per_second);
    }
    last_ = now;
    const std::chrono::duration<double> wait(
        count > permits_ ? (count - permits_) / rate_.per_second : 0);
    if (wait > wait_max) return std::nullopt;
    permits_ -= count;
    return std::chrono::ceil<Duration>(wait);
  }

 private:
  Rate rate_;
  double permits_;
  TimePoint last_;
};

// A rate limit for log lines that a peer can cause, so that it can't fill the disk or bury other
// lines. Lines over the limit are counted, and the next line that passes reports the count.
class LimitedLog {
 public:
  // Allows a burst of 100 log lines, enough to show an incident in full. If messages keep coming
  // after that, only one line per second is written.
  static constexpr Rate kLines = {1, 100};
  // Longer lines are truncated. Our own messages fit, but text from a peer can be much longer.
  static constexpr size_t kLineBytesMax = 512;

  // `sink` may be null.
  explicit LimitedLog(std::function<void(std::string_view)> sink) : sink_(std::move(sink)) {}

  void write(std::string line, PermitBucket::TimePoint now = base::mono_time()) {
    if (!permits_.take(now)) {
      ++suppressed_;
      return;
    }
    if (line.size() > kLineBytesMax) line.replace(kLineBytesMax, std::string::npos, "...");
    if (const uint64_t count = std::exchange(suppressed_, 0); count > 0) {
      line += " (" + std::to_string(count) + " earlier lines were suppressed)";
    }
    if (sink_) sink_(line);
  }

 private:
  std::function<void(std::string_view)> sink_;
  PermitBucket permits_{kLines};
  uint64_t suppressed_ = 0;
};

}  // namespace skep::transport
