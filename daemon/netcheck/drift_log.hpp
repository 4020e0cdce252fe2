// A node's audit history: current drift, recent repairs, and when to repair again.
//
// A new difference is repaired at once. One that survives its repair is tried again with a growing
// delay. A difference counts as repaired only when its network could be checked again. No I/O;
// `now` is a monotonic time.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <deque>
#include <utility>

#include "daemon/netcheck/report.hpp"
#include "sdk/os/backoff.hpp"

namespace skep::netcheck {

class DriftLog {
 public:
  static constexpr std::chrono::seconds kRetryFirst{2};
  static constexpr std::chrono::seconds kRetryMax{60};
  static constexpr std::chrono::minutes kRepairedKeptFor{10};
  // Limits on a report's findings per state, and on their length. A flushed table produces
  // thousands.
  static constexpr size_t kShownMax = 100;
  static constexpr size_t kTextBytesMax = 1024;

  // Records an audit's result. Returns the new and the resolved differences.
  std::vector<Finding> record(std::set<Finding> found, std::chrono::nanoseconds now);

  // The networks that have differences, if it is time to repair them. Counts as an attempt.
  std::set<std::string> take_due(std::chrono::nanoseconds now);
  // Makes the next attempt due at once.
  void hurry();

  // The last audit's findings, then the repairs, the latest first.
  std::vector<Finding> findings(std::chrono::nanoseconds now) const;
  DriftCounts counts() const { return {open_.size(), repairs_}; }

 private:
  std::set<Finding> last_;
  std::set<Finding> open_;  // differences that aren't known to be gone
  std::deque<std::pair<Finding, std::chrono::nanoseconds>> repaired_;
  uint64_t repairs_ = 0;
  std::chrono::nanoseconds due_{0};
  Backoff delay_{kRetryFirst, kRetryMax};
};

}  // namespace skep::netcheck
