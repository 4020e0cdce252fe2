// Resource limits for the helper process that runs a driver, and their minimums.
//
// The minimums let a helper with a small C++ driver start and serve calls on several threads at
// once. Below them a driver could never start, and would be reported as crashing.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>

namespace skep::host {

// The lowest RLIMIT_AS allowed. Most goes to 4 MiB thread stacks; starting takes 10 MiB.
inline constexpr int64_t kAddressSpaceMin = int64_t{32} << 20;  // bytes
inline constexpr int64_t kOpenFilesMin = 16;

struct HelperLimits {
  int64_t address_space_bytes = int64_t{512} << 20;  // RLIMIT_AS; 0: none
  int64_t open_files = 1024;                         // RLIMIT_NOFILE
  bool core_dump = false;
  std::string cgroup;  // folder of a cgroup to enter before the library is mapped; empty: none
};

}  // namespace skep::host
