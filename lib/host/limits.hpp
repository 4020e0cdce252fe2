// Resource limits for the helper process that runs a driver, and their minimums.
//
// The minimums let a helper with a small C++ driver start and serve calls on several threads at
// once. Below them a driver could never start, and would be reported as crashing.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>

namespace skep::host {

// The lowest limits allowed.
inline constexpr int64_t kMemoryMin = int64_t{32} << 20;  // bytes
inline constexpr int64_t kOpenFilesMin = 16;

// The exit code of a helper that has exceeded HelperLimits::memory_bytes.
inline constexpr int kExitOverMemory = 93;

struct HelperLimits {
  int64_t memory_bytes = int64_t{512} << 20;  // see process/memory_watch.hpp; 0: none
  int64_t open_files = 1024;                  // RLIMIT_NOFILE
  bool core_dump = false;
  std::string cgroup;  // folder of a cgroup to enter before the library is mapped; empty: none
  bool operator==(const HelperLimits&) const = default;
};

}  // namespace skep::host
