// A plugin's metrics: those that skepd records for each operation, and the driver's own.
//
// Latencies use four buckets per power of two, which gives p50 and p99 to within 20% at the cost of
// one increment. They are measured at the caller, so they include any wait for a driver restart.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "lib/host/catalog.hpp"

namespace skep::drivers {

class LatencyHistogram {
 public:
  void add(std::chrono::microseconds latency);
  // The latency at quantile `share` (0 to 1), as the upper edge of its bucket. 0 if the histogram
  // is empty.
  std::chrono::microseconds quantile(double share) const;
  uint64_t count() const { return count_; }

 private:
  static constexpr size_t kBucketsMax = 4 * 40;  // up to 2^40 us, twelve days
  std::array<uint64_t, kBucketsMax> buckets_{};
  uint64_t count_ = 0;
};

struct OperationMetrics {
  uint64_t ended = 0;
  uint64_t in_flight = 0;
  std::map<ErrorKind, uint64_t> errors;
  LatencyHistogram latency;
  std::chrono::microseconds time{0};  // the total duration of all finished calls
};

// Call counts, errors and latencies for each operation of one driver. On the loop only.
class CallMetrics {
 public:
  void begun(const host::Operation& operation);
  // Records a finished driver call. `kind` is the kind of its error, or nullptr on success.
  void ended(const host::Operation& operation, const ErrorKind* kind,
             std::chrono::microseconds latency);
  // The metrics of each operation, keyed by interface and name, as in "skep.volume/1 publish".
  const std::map<std::string, OperationMetrics>& operations() const { return operations_; }

 private:
  OperationMetrics& of(const host::Operation& operation);
  std::map<std::string, OperationMetrics> operations_;
};

// The metrics that a driver reports itself. They survive restarts of its process. [any-thread]
class DriverMetrics {
 public:
  struct Value {
    int64_t value = 0;
    bool gauge = false;
  };
  // Sets the gauge `name` to `value` if `set`, and otherwise adds `value` to the counter `name`.
  // Returns false if the name is invalid or there are too many metrics.
  bool note(std::string_view name, int64_t value, bool set);
  std::map<std::string, Value> values() const;

 private:
  mutable std::mutex mutex_;
  std::map<std::string, Value, std::less<>> values_;
};

}  // namespace skep::drivers
