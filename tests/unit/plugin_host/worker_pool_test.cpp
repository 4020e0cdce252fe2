// Tests the pool of threads that in-process drivers are called on.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/host/worker_pool.hpp"

#include <catch2/catch.hpp>
#include <future>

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
