// Tests when a failed raft log is read again, on virtual time.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/log_health.hpp"

#include <catch2/catch.hpp>

namespace skep::membership {
namespace {

using namespace std::chrono_literals;

// Records a write failure at `now` and returns the time until the retry.
std::chrono::seconds backoff_after_failure(LogHealth& health, std::chrono::seconds now) {
  health.record_failure({}, {ErrorKind::unavailable, "I/O error"}, now);
  std::chrono::seconds waited{0};
  while (!health.retry_due(now + waited)) ++waited;
  return waited;
}

TEST_CASE("the backoff doubles up to half a minute while the log keeps failing") {
  LogHealth health;
  for (const auto expected : {1s, 2s, 4s, 8s, 16s, 30s, 30s}) {
    CHECK(backoff_after_failure(health, 100s) == expected);
  }
}

TEST_CASE("the backoff starts over only after the log has worked for a minute") {
  LogHealth health;
  backoff_after_failure(health, 100s);
  health.clear();
  health.record_recovery(101s);
  CHECK(backoff_after_failure(health, 110s) == 2s);
  health.clear();
  health.record_recovery(112s);
  CHECK(backoff_after_failure(health, 173s) == 1s);
}

TEST_CASE("a corrupt or too new log counts as damaged, but a full disk does not") {
  LogHealth health;
  health.record_failure({}, {ErrorKind::exhausted, "disk full"}, 1s);
  CHECK_FALSE(health.damaged());
  health.record_failure({}, {ErrorKind::internal, "bad checksum"}, 2s);
  CHECK(health.damaged());
  health.record_failure({}, {ErrorKind::unimplemented, "unknown format"}, 3s);
  CHECK(health.damaged());
}

}  // namespace
}  // namespace skep::membership
