// The watch sleeps on the process's CPU clock. Filling memory takes CPU time, so the watch looks
// often while a driver is busy, and never wakes while it is idle.
// SPDX-License-Identifier: Apache-2.0
#include "lib/host/process/memory_watch.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <cstdlib>
#include <cstring>
#include <ctime>

#include "lib/host/limits.hpp"
#include "lib/host/process/threads.hpp"

namespace skep::host {
namespace {

constexpr timespec kCpuPeriod{.tv_nsec = 10'000'000};  // enough to fill some tens of MiB

// Adds up the memory in `status`, the open file /proc/self/status. It doesn't allocate, because the
// driver may hold the allocator's lock.
int64_t used_bytes(int status) {
  std::array<char, 4096> text{};
  // The read fails if the driver has closed this process's descriptors. That can be ignored,
  // because the process exits anyway when its socket to the parent is closed.
  if (pread(status, text.data(), text.size() - 1, 0) < 0) return 0;
  int64_t kib = 0;
  for (const char* const name : {"\nRssAnon:", "\nRssShmem:", "\nVmSwap:"}) {
    if (const char* const line = std::strstr(text.data(), name))
      kib += std::strtoll(line + std::strlen(name), nullptr, 10);
  }
  return kib << 10;
}

}  // namespace

bool watch_memory(int64_t bytes_max) {
  // Keep the file open, so that memory use can still be read after the driver has used up the
  // process's file descriptors.
  const int status = open("/proc/self/status", O_RDONLY | O_CLOEXEC);
  if (status < 0) return false;
  return start_thread([status, bytes_max] {
    while (used_bytes(status) <= bytes_max)
      clock_nanosleep(CLOCK_PROCESS_CPUTIME_ID, 0, &kCpuPeriod, nullptr);
    _exit(kExitOverMemory);
  });
}

}  // namespace skep::host
