// Tests the verdict on a site's requests, with seeded random traffic.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/rules/visitors.hpp"

#include <catch2/catch.hpp>

#include "tests/sim/random.hpp"

using namespace skep;
using namespace std::chrono_literals;

namespace {

struct Visits {
  uint64_t per_minute = 0;
  uint64_t failing_per_mille = 0;
  uint64_t crawls = 0;  // one client's requests for a broken URL, in each period
};

struct Site {
  explicit Site(uint64_t seed) : random(seed) {}

  // Returns how long it took until the site counted as failing, if it did in `length`.
  std::optional<std::chrono::seconds> serve(const Visits& load, std::chrono::seconds length) {
    for (auto passed = https::kSamplePeriod; passed <= length; passed += https::kSamplePeriod) {
      https::Traffic sample{load.crawls, load.crawls};
      if (load.crawls > 0) sample.clients.insert("crawler");
      for (uint64_t chance = 0; chance < load.per_minute; ++chance) {
        if (random.below(1min / https::kSamplePeriod) != 0) continue;
        ++sample.requests;
        if (!random.per_mille(load.failing_per_mille)) continue;
        ++sample.failures;
        sample.clients.insert(std::to_string(random.below(50)));
      }
      now = now + https::kSamplePeriod;
      score.add(sample, now);
      if (score.verdict()) return passed;
    }
    return std::nullopt;
  }

  sim::Random random;
  https::SiteScore score;
  model::WallTime now{1'000'000'000'000};
};

}  // namespace

TEST_CASE("a hundred good releases raise no alarm") {
  const uint64_t per_minute = GENERATE(1, 6, 120, 1200);
  Site site(per_minute);
  for (int release = 0; release < 100; ++release) {
    CAPTURE(per_minute, release);
    REQUIRE(!site.serve({per_minute, 300}, 10s));  // a restart that loses requests
    REQUIRE(!site.serve({per_minute, 5}, 10min));
  }
}

TEST_CASE("at two requests a second, a release that fails is found in time") {
  for (uint64_t seed = 0; seed < 100; ++seed) {
    Site all(seed), fifth(seed);
    REQUIRE(!all.serve({120, 5}, 10min));
    CHECK(all.serve({120, 1000}, 30s));
    CHECK(all.score.verdict()->percent > 70);
    CHECK(fifth.serve({120, 200}, 3min));
  }
}

TEST_CASE("a crawler on a broken URL is no alarm") {
  CHECK(!Site(1).serve({120, 0, 20}, 1h));
}

TEST_CASE("a verdict ends when requests succeed again, or stop") {
  const uint64_t per_minute = GENERATE(0, 120);
  Site site(1);
  REQUIRE(site.serve({120, 1000}, 1min));
  int periods = 0;
  while (site.serve({per_minute}, 10s)) REQUIRE(++periods <= (per_minute > 0 ? 6 : 60));
}

TEST_CASE("after a rollback, one good period ends a verdict") {
  const auto at = [](int period) { return model::WallTime{1} + period * https::kSamplePeriod; };
  https::SiteScore score;
  for (int period = 1; period <= 5; ++period) score.add({20, 20, {"a", "b", "c"}}, at(period));
  const bool is_rolled_back = GENERATE(false, true);
  score.note_release(at(is_rolled_back ? 5 : 0));
  score.add({20, 0}, at(6));
  CHECK(score.verdict().has_value() == !is_rolled_back);
}

TEST_CASE("a proxy's counters begin again after its reload") {
  https::ProxyCounters counters;
  https::TrafficByService sample;
  CHECK(counters.add("process 1\nsite web 100 10 false\n", sample));
  CHECK(counters.add("process 1\nsite web 103 11 false a\n", sample));
  CHECK(counters.add("process 2\nsite web 5 2 false b\n", sample));
  CHECK(!counters.add("<html>", sample));
  CHECK(sample["web"].requests == 8);
  CHECK(sample["web"].failures == 3);
  CHECK(sample["web"].clients.size() == 2);
}
