// Tests the pacing of status calls, on virtual time.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/dispatch/node_limits.hpp"

#include <catch2/catch.hpp>

namespace skep::manager {

TEST_CASE("status calls sent one at a time are never refused; parallel ones are") {
  const model::NodeId node{{0, 1}};
  constexpr size_t kLargestCall = 4 << 20;
  NodeLimits limits;
  NodeLimits::TimePoint now(std::chrono::hours(1));
  for (int i = 0; i < 500; ++i) REQUIRE(limits.status_delay(node, 300, now).value().count() == 0);
  for (int i = 0; i < 10; ++i) {
    const auto delay = limits.status_delay(node, kLargestCall, now);
    REQUIRE(delay);
    CHECK_FALSE(limits.status_delay(node, kLargestCall, now));
    now += *delay;
  }
}

}  // namespace skep::manager
