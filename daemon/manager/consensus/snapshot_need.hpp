// Decides when the log is long enough for a snapshot.
//
// A snapshot costs the size of the whole state. At a fixed interval, each write would therefore
// cost more in a larger cluster. So the intervals grow with the number of tasks, which make up
// nearly all of a large state. The price is a longer log, which is held in memory and replayed at a
// restart.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>
#include <cstdint>

namespace skep::manager {

// A snapshot is due after this many bytes of log (more in a large cluster), however few entries.
inline constexpr uint64_t kSnapshotIntervalBytes = 64 << 20;

// The entries that were applied after the last snapshot.
struct LogGrowth {
  uint64_t entries = 0;
  uint64_t bytes = 0;
};

enum class SnapshotNeed : uint8_t {
  none,
  due,      // may wait for a follower that is catching up, which would have to start over
  overdue,  // doesn't wait for followers, because an unbounded log is worse
};

// Whether a snapshot is due. `interval` is the cluster's snapshot interval, in log entries.
constexpr SnapshotNeed snapshot_need(LogGrowth log, uint64_t interval, uint64_t tasks) {
  constexpr uint64_t kBytesPerTask = 200;  // a little less than a task's size in a snapshot
  constexpr uint64_t kTasksPerInterval = 100'000;
  constexpr uint64_t kGraceIntervals = 3;
  const uint64_t bytes_max = std::max(kSnapshotIntervalBytes, tasks * kBytesPerTask);
  const uint64_t intervals = log.entries / std::max<uint64_t>(interval, 1) /
                             std::max<uint64_t>(tasks / kTasksPerInterval, 1);
  if (intervals > kGraceIntervals ||
      log.bytes >= bytes_max + kGraceIntervals * kSnapshotIntervalBytes) {
    return SnapshotNeed::overdue;
  }
  return intervals > 0 || log.bytes >= bytes_max ? SnapshotNeed::due : SnapshotNeed::none;
}

}  // namespace skep::manager
