// Tests parsing and printing of durations, sizes, CPUs, ages and times.
// SPDX-License-Identifier: Apache-2.0
#include "cli/values.hpp"

#include <catch2/catch.hpp>

#include "core/base/units.hpp"

using namespace skep::cli;

namespace {
constexpr int64_t kOneSecond = 1'000'000'000;
}

TEST_CASE("a duration is the sum of its parts") {
  CHECK(parse_duration_ns("1m30s").value() == 90 * kOneSecond);
  CHECK(parse_duration_ns("1.5h").value() == 5400 * kOneSecond);
  CHECK(parse_duration_ns("300ms").value() == kOneSecond * 3 / 10);
  CHECK(parse_duration_ns("-2s").value() == -2 * kOneSecond);
  CHECK(parse_duration_ns("0").value() == 0);
}

TEST_CASE("a duration without a unit, or with an unknown one, is refused") {
  CHECK_FALSE(parse_duration_ns("5"));
  CHECK_FALSE(parse_duration_ns("5x"));
  CHECK_FALSE(parse_duration_ns(""));
  CHECK_FALSE(parse_duration_ns("s"));
  CHECK_FALSE(parse_duration_ns("9999999999h"));
}

TEST_CASE("durations are printed as Go prints them") {
  CHECK(format_duration(0) == "0s");
  CHECK(format_duration(90 * kOneSecond) == "1m30s");
  CHECK(format_duration(2160 * 3600 * kOneSecond) == "2160h0m0s");
  CHECK(format_duration(kOneSecond / 2) == "500ms");
  CHECK(format_duration(1500) == "1.5µs");
}

TEST_CASE("sizes are powers of 1024 whatever the spelling of the unit") {
  CHECK(skep::model::parse_size("512m").value() == 512LL * 1024 * 1024);
  CHECK(skep::model::parse_size("1.5GiB").value() == 1024LL * 1024 * 1536);
  CHECK(skep::model::parse_size("1gb").value() == 1024LL * 1024 * 1024);
  CHECK(skep::model::parse_size("4096").value() == 4096);
  CHECK_FALSE(skep::model::parse_size("5q"));
  CHECK_FALSE(skep::model::parse_size("m"));
  CHECK_FALSE(skep::model::parse_size(""));
}

TEST_CASE("CPUs are read as billionths") {
  CHECK(parse_nano_cpus("0.5").value() == kOneSecond / 2);
  CHECK(parse_nano_cpus("2").value() == 2 * kOneSecond);
  CHECK_FALSE(parse_nano_cpus("q"));
  CHECK_FALSE(parse_nano_cpus("nan"));
  CHECK_FALSE(parse_nano_cpus("0.00000000001"));
}

TEST_CASE("ages are printed in human-readable form") {
  using namespace std::chrono_literals;
  CHECK(human_duration(300ms) == "Less than a second");
  CHECK(human_duration(1s) == "1 second");
  CHECK(human_duration(59s) == "59 seconds");
  CHECK(human_duration(60s) == "About a minute");
  CHECK(human_duration(119s) == "About a minute");
  CHECK(human_duration(150s) == "2 minutes");
  CHECK(human_duration(3600s) == "About an hour");
  CHECK(human_duration(47h) == "47 hours");
  CHECK(human_duration(48h) == "2 days");
  CHECK(human_duration(24h * 15) == "2 weeks");
  CHECK(human_duration(24h * 90) == "3 months");
  CHECK(human_duration(24h * 800) == "2 years");
}

TEST_CASE("times are printed as docker prints them") {
  CHECK(format_time({kOneSecond * 3 / 2}) == "1970-01-01 00:00:01.5 +0000 UTC");
}

TEST_CASE("a point in time is a timestamp, unix seconds or a duration before now") {
  const skep::model::WallTime noon{1'000 * kOneSecond};
  CHECK(parse_moment("1m", noon).value() == "60000000000ns");
  CHECK(parse_moment("-1m", noon).value() == "1060.000000000");
  CHECK(parse_moment("12.5", noon).value() == "12.5");
  CHECK(parse_moment("1970-01-01T00:00:02Z", noon).value() == "2.000000000");
  CHECK_FALSE(parse_moment("soon", noon));
}

TEST_CASE("text is truncated at a character boundary and ends in an ellipsis") {
  CHECK(ellipsis("short", 10) == "short");
  CHECK(ellipsis("0123456789", 5) == "0123…");
  CHECK(ellipsis("äöüäöü", 3) == "äö…");
}

TEST_CASE("numbers inside names are compared as numbers") {
  CHECK(natural_less("web.2", "web.10"));
  CHECK_FALSE(natural_less("web.10", "web.2"));
  CHECK(natural_less("a", "b"));
  CHECK(natural_less("web", "web.1"));
}
