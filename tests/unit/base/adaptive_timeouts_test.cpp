// Tests the rules by which timeouts adapt to a slow peer.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/base/adaptive_timeouts.hpp"

#include <catch2/catch.hpp>

namespace skep::base::adaptive_timeouts_test {
namespace {

using namespace std::chrono_literals;

enum class Kind { dial, call };
using Timeouts = AdaptiveTimeouts<Kind>;

// A peer whose operations usually get one second.
struct Peer {
  Timeouts::Duration limit(Kind kind) const { return timeouts.begin(kind, 1s, now).limit; }
  // Makes one try that needs `time`, and returns whether it was answered.
  bool attempt(Kind kind, Timeouts::Duration time) {
    const Timeouts::Try tried = timeouts.begin(kind, 1s, now);
    now += std::min(time, tried.limit);
    if (time > tried.limit) {
      timeouts.expired(tried);
      return false;
    }
    timeouts.answered(tried, now);
    return true;
  }

  Timeouts timeouts;
  MonoTime now{1h};
};

}  // namespace

TEST_CASE_METHOD(Peer, "each retry gets twice the time, up to a maximum") {
  for (const auto expected : {1s, 2s, 4s, 8s, 16s, 30s, 30s}) {
    CHECK(limit(Kind::dial) == expected);
    attempt(Kind::dial, 1h);
  }
  CHECK(timeouts.begin(Kind::dial, 50s, now).limit == 50s);
}

TEST_CASE_METHOD(Peer, "tries that expire together double the timeout once") {
  const Timeouts::Try tried = timeouts.begin(Kind::call, 1s, now);
  for (int i = 0; i < 5; ++i) timeouts.expired(tried);
  CHECK(limit(Kind::call) == 2s);
}

TEST_CASE_METHOD(Peer, "a peer that was only down causes no slack and no pause") {
  for (int i = 0; i < 10; ++i) attempt(Kind::dial, 1h);
  CHECK(timeouts.pause(Kind::dial, now) == 0s);
  CHECK(limit(Kind::call) == 1s);
  REQUIRE(attempt(Kind::dial, 1s));
  CHECK(limit(Kind::dial) == 1s);
  CHECK(timeouts.pause(Kind::dial, now) == 0s);
}

TEST_CASE_METHOD(Peer, "a late answer gives every kind of operation slack for a minute") {
  while (!attempt(Kind::dial, 3s)) continue;
  CHECK(limit(Kind::dial) == 7s);
  REQUIRE(attempt(Kind::call, 0s));
  now += 59s;
  CHECK(limit(Kind::call) == 7s);
  now += 1s;
  CHECK(limit(Kind::call) == 1s);
}

TEST_CASE_METHOD(Peer, "further late answers prolong the slack, which has a maximum") {
  while (!attempt(Kind::dial, 3s)) continue;
  now += 50s;
  REQUIRE(attempt(Kind::call, 2s));
  now += 50s;
  CHECK(timeouts.slack(now) == 6s);
  REQUIRE(attempt(Kind::call, 7s));
  CHECK(timeouts.slack(now) == 8s);
}

TEST_CASE_METHOD(Peer, "an operation that was answered late is followed by a longer pause") {
  while (!attempt(Kind::dial, 3s)) continue;
  CHECK(timeouts.pause(Kind::dial, now) == 6s);
  CHECK(timeouts.pause(Kind::dial, now + 7s) == 0s);
  CHECK(timeouts.pause(Kind::call, now) == 0s);
}

}  // namespace skep::base::adaptive_timeouts_test
