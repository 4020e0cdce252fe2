// Closed-loop clients: each sends a request, waits for the reply, and repeats until time is up.
//
// Both load generators of the store benchmark use this, so the same code drives and measures skep
// and etcd. Results go to stdout as one line of JSON for the script. Failed requests are counted
// but not timed.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <string>
#include <vector>

namespace skep::bench {

using Clock = std::chrono::steady_clock;

// The combined results of all clients. Not thread-safe.
class Tally {
 public:
  // Requests sent during the warm-up aren't counted.
  Tally(std::chrono::milliseconds warm_up, std::chrono::milliseconds length)
      : begin_(Clock::now() + warm_up), end_(begin_ + length) {}

  bool over() const { return Clock::now() >= end_; }

  void answered(Clock::time_point asked) {
    const Clock::time_point now = Clock::now();
    if (asked >= begin_ && now <= end_) latencies_.push_back(now - asked);
  }
  void failed(const std::string& why) {
    if (failures_++ == 0) first_failure_ = why;
  }

  void print() {
    std::sort(latencies_.begin(), latencies_.end());
    const double seconds = std::chrono::duration<double>(end_ - begin_).count();
    std::printf(R"({"per_second": %.1f, "p50_ms": %.3f, "p99_ms": %.3f, "failures": %zu, )",
                static_cast<double>(latencies_.size()) / seconds, at(0.50), at(0.99), failures_);
    std::printf(R"("answers": %zu})"
                "\n",
                latencies_.size());
    if (failures_ > 0) std::fprintf(stderr, "the first failure: %s\n", first_failure_.c_str());
  }

 private:
  double at(double part) const {
    if (latencies_.empty()) return 0;
    const auto index = static_cast<size_t>(part * static_cast<double>(latencies_.size() - 1));
    return std::chrono::duration<double, std::milli>(latencies_[index]).count();
  }

  Clock::time_point begin_;
  Clock::time_point end_;
  std::vector<Clock::duration> latencies_;
  size_t failures_ = 0;
  std::string first_failure_;
};

}  // namespace skep::bench
