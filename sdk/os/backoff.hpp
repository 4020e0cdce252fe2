// Exponential backoff: the delay before each retry doubles, up to a maximum.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>
#include <chrono>
#include <utility>

namespace skep {

// Computes exponentially growing retry delays; the caller does the waiting. One thread at a time.
class Backoff {
 public:
  using Delay = std::chrono::milliseconds;

  Backoff(Delay first, Delay max) : first_(first), max_(max) {}

  // The delay before the next attempt.
  Delay next() { return std::exchange(next_, std::min(2 * next_, max_)); }
  // Starts again with the first delay, as after a success.
  void reset() { next_ = first_; }

 private:
  Delay first_;
  Delay max_;
  Delay next_ = first_;
};

}  // namespace skep
