// A token bucket that limits the rate of expensive requests.
//
// The caller passes in the time. The bucket starts full.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>
#include <chrono>
#include <optional>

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

  // Returns false if the rate is exceeded.
  bool take(TimePoint now) { return reserve(now, 1, Duration(0)).has_value(); }

  // Takes `count` permits, borrowing from the future if needed, and returns the time to wait for them. Takes nothing
  // and returns nullopt if that would be longer than `wait_max`.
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

}  // namespace skep::transport
