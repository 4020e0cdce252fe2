// Turns readings of a node's containers into what each service has used in one step of ten seconds.
//
// A *series* is one service, or all tasks of the node. It is named by a number, to keep the rows
// small. A service that is created again under an old name is another series. Pure; one thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/base/ids.hpp"
#include "core/base/time.hpp"

namespace skep::history {

inline constexpr std::chrono::seconds kStep{10};
inline constexpr uint64_t kWholeNode = 0;

// Ids are random, so two services won't share a series.
inline uint64_t series_of(model::ServiceId service) {
  return service.bits.low | 1;
}

// What a series has used in some time. Small units keep the rows small.
struct Use {
  static constexpr uint64_t kNanoCpusPerUnit = 10'000;

  uint64_t cpu = 0;
  uint64_t memory_kib = 0;
  uint64_t largest_kib = 0;  // of one task
  uint64_t requests = 0;
  uint64_t failures = 0;
  bool operator==(const Use&) const = default;

  // Adds the use of other tasks in the same time.
  void add(const Use& other);
};
using Sample = std::map<uint64_t, Use>;  // by series

class Sampler {
 public:
  struct Reading {
    std::string container;
    model::ServiceId service;
    uint64_t cpu_ns = 0;  // since the container's start
    uint64_t memory_bytes = 0;
  };

  // Takes the readings of all running tasks; `now` is monotonic. The first sample is empty, because
  // the use of CPU is the difference between two readings.
  Sample sample(const std::vector<Reading>& readings, model::Nanoseconds now);

 private:
  std::map<std::string, uint64_t> cpu_ns_;  // by container
  model::Nanoseconds read_at_{};
};

}  // namespace skep::history
