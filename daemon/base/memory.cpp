// Quiet is measured by the processor time that the whole process uses.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/base/memory.hpp"

#include <malloc.h>

#include <chrono>
#include <ctime>

#include "daemon/base/async/sleep.hpp"

namespace skep::base {
namespace {

constexpr int kArenasMax = 3;  // the loop's, and two for the threads that mostly wait
constexpr std::chrono::seconds kTrimPeriod{15};
constexpr std::clock_t kQuietClocksMax = CLOCKS_PER_SEC * kTrimPeriod.count() / 100;  // 1 %

}  // namespace

void limit_arenas() {
  mallopt(M_ARENA_MAX, kArenasMax);
}

boost::asio::awaitable<void> trim_memory_when_quiet() {
  for (;;) {
    const std::clock_t before = std::clock();
    co_await async::sleep_for(kTrimPeriod);
    if (std::clock() - before <= kQuietClocksMax) malloc_trim(0);
  }
}

}  // namespace skep::base
