// The CPU and memory that this node's tasks have used in the last hour, by service.
//
// A service costs about 5 kB, however many tasks it has, and is forgotten an hour after its last
// task. Callers get samples by their age and not by their time, so that a manager can add up nodes
// whose clocks differ. No I/O; the time is passed in.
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
  // Above this, the longest-ended service is forgotten.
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

  // Takes the readings of all running tasks; `now` is monotonic. Call it about once a step. The
  // first call gives no sample, because CPU time needs two readings.
  void record(const std::vector<Reading>& readings, model::Nanoseconds now);
  // The service's samples, oldest first, without the steps in which the service had no task. ""
  // stands for all services.
  std::deque<Sample> samples(const std::string& service) const;

 private:
  void grow_older(uint32_t steps);

  std::map<std::string, std::deque<Sample>> services_;  // none is empty
  std::map<std::string, uint64_t> cpu_ns_;              // by container, at the latest record()
  model::Nanoseconds recorded_at_{};
};

}  // namespace skep::api
