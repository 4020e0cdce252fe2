// Quiet is measured by the processor time that the whole process uses.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/base/memory.hpp"

#include <jemalloc/jemalloc.h>

#include <chrono>
#include <ctime>

#include "daemon/base/async/sleep.hpp"

// One arena is enough, since the other threads mostly wait. Huge pages would bloat a small worker.
const char* malloc_conf = "narenas:1,tcache_max:1024,thp:never";

namespace skep::base {
namespace {

constexpr std::chrono::seconds kTrimPeriod{15};
constexpr std::clock_t kQuietClocksMax = CLOCKS_PER_SEC * kTrimPeriod.count() / 100;  // 1 %

}  // namespace

boost::asio::awaitable<void> trim_memory_when_quiet() {
  for (;;) {
    const std::clock_t before = std::clock();
    co_await async::sleep_for(kTrimPeriod);
    if (std::clock() - before > kQuietClocksMax) continue;
    for (const char* order : {"thread.tcache.flush", "arena.0.purge"})
      mallctl(order, nullptr, nullptr, nullptr, 0);
  }
}

}  // namespace skep::base
