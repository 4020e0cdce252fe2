// Tests when the driver removes orphans again. An outage of containerd leaves leases that nobody
// could end.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/sweep.hpp"

#include <catch2/catch.hpp>
#include <chrono>
#include <semaphore>

namespace skep::containerd {

TEST_CASE("the sweep is repeated in the background after an outage") {
  std::counting_semaphore<> in_background(0);
  const auto clean_up = [&](bool may_wait) { in_background.release(may_wait ? 1 : 0); };
  Sweep sweep(
      clean_up, [] { return true; }, [](int, std::string) {});
  sweep.run();
  CHECK_FALSE(in_background.try_acquire());
  sweep.repeat();
  CHECK(in_background.try_acquire_for(std::chrono::seconds(10)));
}

}  // namespace skep::containerd
