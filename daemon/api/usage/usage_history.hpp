// The CPU and memory that this node's tasks have used in the last hour, by service.
//
// A service's history takes about 5 kB, however many tasks it has, and is dropped an hour after its
// last task ends. Samples carry an age instead of a timestamp, so that a manager can add up the
// samples of nodes whose clocks differ. No I/O; the time is passed in.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <vector>

#include "core/base/time.hpp"

namespace skep::api {

class UsageHistory {
 public:
  static constexpr std::chrono::seconds kStep{10};
  static constexpr uint32_t kSteps = 360;
  // The most services to keep a history for. Beyond it, the service that ended first is dropped.
  static constexpr size_t kServicesMax = 1000;

  struct Reading {
    std::string container;
    std::string service;
    uint64_t cpu_ns = 0;  // since the container's start
    uint64_t memory_bytes = 0;
  };
  struct Sample {
    uint32_t age = 0;  // in steps before the latest record()
    float nano_cpus = 0;
    float memory_bytes = 0;
  };

  // Records the usage of all running tasks; `now` is monotonic. Call it about every kStep. The
  // first call adds no sample, because CPU usage is the difference between two readings.
  void record(const std::vector<Reading>& readings, model::Nanoseconds now);
  // Returns the service's samples, oldest first. Intervals in which it had no task have no sample.
  // An empty `service` returns the totals of all services.
  std::deque<Sample> samples(const std::string& service) const;

 private:
  void grow_older(uint32_t steps);

  std::map<std::string, std::deque<Sample>> services_;  // none is empty
  std::map<std::string, uint64_t> cpu_ns_;              // by container, at the latest record()
  model::Nanoseconds recorded_at_{};
};

}  // namespace skep::api
