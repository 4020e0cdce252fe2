// Schedules in cron's syntax, with this machine's time zones.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "daemon/base/time_zones.hpp"

namespace skep::model {
namespace {

WallTime in_2027(const std::string& time) {
  return parse_time("2027-" + time + ":00Z").value();
}

// The next three times, in UTC, without the year 2027.
std::string three_times(const std::string& text, const std::string& after) {
  const Schedule schedule = parse_schedule(text).value();
  std::string times;
  WallTime time = in_2027(after);
  for (int count = 0; count < 3; ++count) {
    time = next_time(schedule, base::find_time_zone(schedule.zone).value(), time);
    append_item(times, " ", replace_all(time_text(time).substr(0, 16), "2027-", ""));
  }
  return times;
}

TEST_CASE("a schedule has cron's meaning") {
  const auto times = [](const char* text) { return three_times(text, "01-01T00:00"); };  // a Friday
  CHECK(times("*/25  *\t* * *") == "01-01T00:25 01-01T00:50 01-01T01:00");
  CHECK(times("5/30 1,4 * * *") == "01-01T01:05 01-01T01:35 01-01T04:05");
  CHECK(times("0 3 * JAN sat-sun") == "01-02T03:00 01-03T03:00 01-09T03:00");
  CHECK(times("0 0 13 * 5") == "01-08T00:00 01-13T00:00 01-15T00:00");
  CHECK(times("0 0 */2 * 5") == "01-15T00:00 01-29T00:00 02-05T00:00");
  CHECK(times("0 0 29 2 */7") == "2032-02-29T00:00 2060-02-29T00:00 2088-02-29T00:00");
  CHECK(times("@monthly Asia/Kathmandu") == "01-31T18:15 02-28T18:15 03-31T18:15");
}

TEST_CASE("a fixed time comes once on the days when daylight saving time begins and ends") {
  const std::string berlin = "30 2 * * * Europe/Berlin", santiago = " * * * America/Santiago";
  CHECK(three_times(berlin, "03-27T00:00") == "03-27T01:30 03-28T01:00 03-29T00:30");
  CHECK(three_times(berlin, "10-30T00:00") == "10-30T00:30 10-31T00:30 11-01T01:30");
  CHECK(three_times("0 0" + santiago, "09-04T00:00") == "09-04T04:00 09-05T04:00 09-06T03:00");
  CHECK(three_times("30 23" + santiago, "04-03T00:00") == "04-03T02:30 04-04T02:30 04-05T03:30");
}

TEST_CASE("an hourly schedule follows real time when the clocks change") {
  const std::string hourly = "30 * * * * Europe/Berlin";
  CHECK(three_times(hourly, "03-28T00:00") == "03-28T00:30 03-28T01:30 03-28T02:30");
  CHECK(three_times(hourly, "10-31T00:00") == "10-31T00:30 10-31T01:30 10-31T02:30");
}

TEST_CASE("a schedule that is malformed or never comes is refused") {
  for (const char* text :
       {"", "* * * *", "0 0 3 * * *", "60 * * * *", "*/0 * * * *", "*/90 * * * *", "5-1 * * * *",
        "1, * * * *", "1-2-3 * * * *", "-1 * * * *", "* * 0 * *", "* * * mon *", "0 0 30 2 *",
        "0 0 31 4,6 *", "@reboot", "@daily UTC x"}) {
    CAPTURE(text);
    CHECK_FALSE(parse_schedule(text).has_value());
  }
}

TEST_CASE("a time zone's name is no path") {
  for (const char* name : {"", "Europe", "Mars/Olympus", "localtime", "/Europe/Berlin",
                           "Europe//Berlin", "Europe/../Europe/Berlin", "../../../dev/zero"}) {
    CAPTURE(name);
    CHECK_FALSE(base::find_time_zone(name).has_value());
  }
}

TEST_CASE("a scheduled time starts at most one run, whatever the clock does") {
  ScheduleState state;
  const auto starts = [&](const char* time, LastRun last = LastRun::ended) {
    return advance_schedule(state, parse_schedule("0 3 * * *").value(), only_utc("UTC").value(),
                            in_2027(time), last);
  };
  CHECK_FALSE(starts("06-01T03:00"));
  CHECK(starts("06-02T03:00"));
  SECTION("it goes back a little") {
    CHECK_FALSE(starts("06-02T01:00"));
    CHECK_FALSE(starts("06-02T03:00"));
  }
  SECTION("it is months behind for a while") {
    CHECK_FALSE(starts("01-01T12:00"));
    CHECK_FALSE(starts("06-02T03:10"));
  }
  SECTION("it is months ahead for a while") {
    CHECK(starts("12-01T12:00"));
    CHECK_FALSE(starts("12-01T12:01"));
    CHECK_FALSE(starts("06-02T03:10"));
    CHECK(state.discarded == in_2027("12-01T12:00"));
  }
  CHECK(starts("06-03T03:00"));
  CHECK_FALSE(state.discarded);
  CHECK_FALSE(starts("06-04T03:00", LastRun::running));
  CHECK_FALSE(starts("06-04T03:01"));
  CHECK(state.skipped == in_2027("06-04T03:00"));
}

}  // namespace
}  // namespace skep::model
