// Schedules in cron's syntax: when the next run is, and whether one is due.
//
// The decision depends only on a stored ScheduleState and the time. If the caller commits the new
// state together with the run, an election neither repeats nor skips a run.
//
// When daylight saving time changes, a schedule with fixed hours runs once for each of its times:
// at the end of a skipped hour, and in the first of two repeated hours. A schedule for every hour
// follows real time instead. Time zones are files, so the caller passes them in. Pure; any thread.
//
// The rules: docs/reference/semantics.md#scheduled-jobs
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <bitset>
#include <functional>
#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "core/base/time.hpp"

namespace skep::model {

// Returns how far a zone's clocks are ahead of UTC at the given time.
using TimeZone = std::function<std::chrono::seconds(WallTime)>;
// Looks up a zone by a name such as "Europe/Berlin". Errors: invalid, if the zone is unknown.
using FindTimeZone = Result<TimeZone> (*)(const std::string& name);
// A FindTimeZone that knows only "UTC". The daemon's is in daemon/base/time_zones.hpp.
Result<TimeZone> only_utc(const std::string& name);
// Whether `name` has the form of a zone's name. Such a name can't lead out of the zones' folder.
bool is_time_zone_name(std::string_view name);

// A parsed schedule. Each field has a bit for each number that it allows; Sunday is 0.
struct Schedule {
  using Field = std::bitset<60>;
  Field minutes, hours, days, months, weekdays;
  bool either_day = false;  // neither day field begins with *, so a day needs to match only one
  std::string zone = "UTC";
};

// Parses five fields or a word such as @daily, and then an optional zone: "0 3 * * mon-fri
// Europe/Berlin". Doesn't check that the zone exists. Errors: invalid, also for a date that never
// comes, such as 30 February.
Result<Schedule> parse_schedule(std::string_view text);

// The first scheduled time after `after`. Requires: parse_schedule() has returned `schedule`.
WallTime next_time(const Schedule& schedule, const TimeZone& zone, WallTime after);

// If the clock is set back by up to this much, a schedule waits until the clock has caught up, so
// that no time comes twice. After a larger step it starts afresh. Otherwise a clock that was a year
// ahead for a moment would stop all runs for a year.
inline constexpr std::chrono::hours kClockSetBackMax{3};

// What must be stored about a schedule. Begin with an empty one, and clear `next` when the schedule
// is changed. These are dates, which must not be shifted when the clock jumps.
struct ScheduleState {
  WallTime next{};     // when the next run is due; unset: not computed yet
  WallTime handled{};  // no scheduled time up to this one may start a run any more
  // These two are for warnings, and the next run clears them.
  WallTime skipped{};    // the last time that started no run because one was still going
  WallTime discarded{};  // what `handled` was before the clock went back beyond kClockSetBackMax
  bool operator==(const ScheduleState&) const = default;
};

// Whether the last run is still going.
enum class LastRun : uint8_t { ended, running };

// Brings `state` up to `now`, and returns whether a run must start. Any number of missed times start
// one run. Call it again at `state.next`, which is then after `now`, and when the clock has jumped.
// Other calls leave `state` as it is.
bool advance_schedule(ScheduleState& state, const Schedule& schedule, const TimeZone& zone,
                      WallTime now, LastRun last_run);

}  // namespace skep::model
