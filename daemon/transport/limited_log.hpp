// A rate limit for log lines that a peer can cause, so that it can't fill the disk or bury other
// lines. Lines over the limit are counted, and the next line that passes reports the count.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "daemon/base/clock.hpp"
#include "daemon/transport/rate_limit.hpp"

namespace skep::transport {

class LimitedLog {
 public:
  // The burst shows an incident in full; a lasting flood writes a line a second.
  static constexpr Rate kLines = {1, 100};
  // Enough for any sentence of ours. A peer's text, such as a Goodbye, can be much longer.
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
