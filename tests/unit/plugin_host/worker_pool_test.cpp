// Tests the pool of threads that in-process drivers are called on.
// SPDX-License-Identifier: Apache-2.0
#include "lib/host/worker_pool.hpp"

#include <catch2/catch.hpp>
#include <future>
#include <latch>

TEST_CASE("an idle worker thread ends, and the next job gets a new one") {
  using namespace std::chrono_literals;
  skep::host::WorkerPool pool(1, 5ms);
  for (int round = 0; round < 3; ++round) {
    const auto ended = std::make_shared<std::promise<void>>();
    const std::future<void> end = ended->get_future();
    REQUIRE(pool.run("key", [ended] {
      // Its deleter runs when the thread ends.
      thread_local std::shared_ptr<void> at_end;
      at_end.reset(ended.get(), [ended](void*) { ended->set_value(); });
    }));
    CHECK(end.wait_for(10s) == std::future_status::ready);
  }
  CHECK(pool.close(10s));
}

TEST_CASE("a trickle of jobs doesn't keep the threads of a burst") {
  using namespace std::chrono_literals;
  constexpr int kBurst = 4;
  std::latch together(kBurst);
  const auto token = std::make_shared<int>();  // each thread of the burst holds it until it ends
  skep::host::WorkerPool pool(kBurst, 200ms);
  for (int job = 0; job < kBurst; ++job) {
    REQUIRE(pool.run("", [&] {
      thread_local std::shared_ptr<int> held;
      held = token;
      together.arrive_and_wait();
    }));
  }
  together.wait();
  const auto threads_left = [&] { return token.use_count() - 1; };
  for (int job = 0; job < 2000 && threads_left() > 1; ++job) {
    REQUIRE(pool.run("key", [] {}));
    std::this_thread::sleep_for(2ms);
  }
  CHECK(threads_left() <= 1);
  CHECK(pool.close(10s));
}
