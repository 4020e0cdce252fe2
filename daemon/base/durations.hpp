// A histogram of durations, for /metrics. All histograms have the same few buckets, so each is a
// plain value that costs nothing to keep and to copy. Not thread-safe.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <chrono>
#include <cstdint>

namespace skep::base {

struct Durations {
  static constexpr std::array kBoundsSeconds = {0.001, 0.0025, 0.005, 0.01, 0.025,
                                                0.05,  0.1,    0.25,  0.5,  2.5};

  std::array<uint64_t, kBoundsSeconds.size()> at_most{};  // how many were within each bound
  uint64_t count = 0;
  double sum_seconds = 0;

  void add(std::chrono::duration<double> time) {
    for (size_t at = 0; at < at_most.size(); ++at)
      at_most[at] += time.count() <= kBoundsSeconds[at];
    ++count;
    sum_seconds += time.count();
  }
};

}  // namespace skep::base
