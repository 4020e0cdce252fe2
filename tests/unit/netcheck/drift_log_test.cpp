// Tests when drift is repaired, and how it is reported afterwards.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/netcheck/drift_log.hpp"

#include <catch2/catch.hpp>

namespace skep::netcheck {
namespace {

using namespace std::chrono_literals;

const Finding kDown{"app", "br0 is down"};

TEST_CASE("an ineffective repair backs off until new drift appears") {
  DriftLog log;
  std::vector<int64_t> attempts;
  for (auto now = 0s; now < 200s; ++now) {
    CHECK(log.record({kDown}, now).empty() == (now > 0s));
    if (!log.take_due(now).empty()) attempts.push_back(now.count());
  }
  CHECK(attempts == std::vector<int64_t>{0, 2, 6, 14, 30, 62, 122, 182});
  log.record({kDown, {"bridge", "no route"}}, 200s);
  CHECK(log.take_due(200s) == std::set<std::string>{"app", "bridge"});
}

TEST_CASE("drift counts as repaired once a check confirms it, and is listed for ten minutes") {
  DriftLog log;
  log.record({kDown}, 0s);
  CHECK(log.record({{"app", "away", Finding::State::unchecked}}, 1s).empty());
  CHECK(log.take_due(1s).empty());
  log.record({}, 2s);
  CHECK(log.findings(5s) ==
        std::vector<Finding>{{"app", kDown.text, Finding::State::repaired, 3s}});
  CHECK(log.findings(11min).empty());
}

TEST_CASE("a report is bounded, and says how much it leaves out") {
  std::set<Finding> many;
  while (many.size() < DriftLog::kShownMax + 7) many.insert({"app", std::to_string(many.size())});
  DriftLog log;
  log.record(many, 0s);
  CHECK(log.findings(0s).at(DriftLog::kShownMax).text == "and 7 more");
  log.record({}, 1s);
  CHECK(log.findings(1s).size() == DriftLog::kShownMax);
}

}  // namespace
}  // namespace skep::netcheck
