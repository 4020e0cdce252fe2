// Parses schedules, and finds the next time by trying one local day after the other.
// SPDX-License-Identifier: Apache-2.0
#include "core/base/schedule.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <vector>

#include "core/base/printable.hpp"
#include "core/base/text.hpp"

namespace skep::model {
namespace {

namespace chrono = std::chrono;

constexpr size_t kScheduleBytesMax = 512;

struct CronField {
  Schedule::Field Schedule::*bits;
  std::string_view what;
  unsigned low, high;
  std::string_view names{};  // of the numbers from `low` on; three letters and a space each
};
constexpr CronField kCronFields[] = {
    {&Schedule::minutes, "minute", 0, 59},
    {&Schedule::hours, "hour", 0, 23},
    {&Schedule::days, "day of the month", 1, 31},
    {&Schedule::months, "month", 1, 12, "jan feb mar apr may jun jul aug sep oct nov dec"},
    {&Schedule::weekdays, "day of the week", 0, 7, "sun mon tue wed thu fri sat sun"}};

constexpr std::pair<std::string_view, std::string_view> kCronWords[] = {
    {"@hourly", "0 * * * *"},
    {"@daily @midnight", "0 0 * * *"},
    {"@weekly", "0 0 * * 0"},
    {"@monthly", "0 0 1 * *"},
    {"@yearly @annually", "0 0 1 1 *"}};

// Parses a number or a name that is at least `least`. So "sun" is 7 at the end of "fri-sun".
std::optional<unsigned> cron_value(const CronField& field, std::string_view text, unsigned least) {
  for (size_t at = 4 * size_t{least - field.low}; at < field.names.size(); at += 4) {
    if (field.names.substr(at, 3) == text) return field.low + static_cast<unsigned>(at / 4);
  }
  const std::optional<unsigned> number = parse_number<unsigned>(text);
  return number && *number >= least && *number <= field.high ? number : std::nullopt;
}

// Adds "*", "5", "1-5", "*/15", "10-50/20" or "10/20" to `bits`. Returns false for anything else.
bool add_cron_range(const CronField& field, const std::string& text, Schedule::Field& bits) {
  const std::vector<std::string> parts = split(text, '/'), ends = split(parts[0], '-');
  const bool has_step = parts.size() > 1, is_all = parts[0] == "*";
  const unsigned step = has_step ? parse_number<unsigned>(parts[1]).value_or(0) : 1;
  const std::optional<unsigned> first = is_all ? field.low : cron_value(field, ends[0], field.low);
  if (!first || parts.size() > 2 || ends.size() > 2) return false;
  std::optional<unsigned> last = is_all || has_step ? field.high : *first;
  if (ends.size() == 2) last = cron_value(field, ends[1], *first);
  // Some programs accept "*/90" as minutes, and then run every hour.
  if (!last || step == 0 || step > field.high - field.low + 1) return false;
  for (unsigned value = *first; value <= *last; value += step) bits.set(value);
  return true;
}

bool has_real_date(const Schedule& schedule) {
  unsigned day = 1;
  while (!schedule.days[day]) ++day;
  for (unsigned month = 1; month <= 12; ++month) {
    const chrono::month_day date{chrono::month(month), chrono::day(day)};
    if (schedule.months[month] && date.ok()) return true;
  }
  return false;
}

bool runs_on_day(const Schedule& schedule, chrono::sys_days day) {
  const chrono::year_month_day date(day);
  const bool by_date = schedule.days[static_cast<unsigned>(date.day())];
  const bool by_weekday = schedule.weekdays[chrono::weekday(day).c_encoding()];
  return schedule.months[static_cast<unsigned>(date.month())] &&
         (schedule.either_day ? by_date || by_weekday : by_date && by_weekday);
}

// Calls `offer` with each time at which the schedule runs on a local day. Assumes that the zone's
// offset changes at most once in three days.
void each_time_of_day(const Schedule& schedule, const TimeZone& zone, chrono::days day,
                      const std::function<void(WallTime)>& offer) {
  const chrono::seconds before = zone(WallTime() + (day - chrono::days(1)));
  const chrono::seconds after = zone(WallTime() + (day + chrono::days(2)));
  const bool every_hour = schedule.hours.count() == 24;
  for (unsigned minute = 0; minute < 24 * 60; ++minute) {
    if (!schedule.hours[minute / 60] || !schedule.minutes[minute % 60]) continue;
    const chrono::minutes local = day + chrono::minutes(minute);
    const WallTime by_old = WallTime() + (local - before);
    WallTime by_new = WallTime() + (local - after);
    const bool in_old = before == after || zone(by_old) == before;
    const bool in_new = before != after && zone(by_new) == after;
    if (in_old) offer(by_old);
    if (in_new && (!in_old || every_hour)) offer(by_new);
    if (in_old || in_new || every_hour) continue;
    // The clocks have jumped over this time, so it runs at the jump.
    while (by_new < by_old && zone(by_new) != after) by_new = by_new + chrono::minutes(1);
    offer(by_new);
  }
}

}  // namespace

Result<TimeZone> only_utc(const std::string& name) {
  if (name == "UTC") return TimeZone([](WallTime) { return chrono::seconds(0); });
  return fail(ErrorKind::invalid, "the time zone '" + printable(name) +
                                      "' is unknown; check its spelling (AREA/CITY), and that the "
                                      "managers have the package tzdata");
}

bool is_time_zone_name(std::string_view name) {
  // The capital letter also rules out "localtime", which differs between managers.
  return std::ranges::all_of(split(name, '/'), [](const std::string& part) {
    return !part.empty() && part[0] >= 'A' && part[0] <= 'Z' && is_alphanumeric(part, "_+-");
  });
}

Result<Schedule> parse_schedule(std::string_view text) {
  if (text.size() > kScheduleBytesMax)
    return fail(ErrorKind::invalid, "a schedule must be at most 512 bytes");
  const auto wrong = [&](const std::string& why) {
    return fail(ErrorKind::invalid, printable(fmt::format("the schedule '{}' {}", text, why)));
  };
  std::vector<std::string> words = split(replace_all(text, "\t", " "), ' ');
  std::erase(words, "");
  for (const auto& [names, meaning] : kCronWords) {
    if (words.empty() || !is_among(words[0], names)) continue;
    const std::vector<std::string> five = split(meaning, ' ');
    words.insert(words.erase(words.begin()), five.begin(), five.end());
  }
  Schedule schedule;
  if (words.size() == 6 && is_time_zone_name(words[5])) {
    schedule.zone = words[5];
  } else if (words.size() != 5) {
    return wrong(
        "must have a minute, an hour, a day, a month, a day of the week and optionally a time "
        "zone, as in '30 3 * * * Europe/Berlin'");
  }
  for (size_t at = 0; at < std::size(kCronFields); ++at) {
    const CronField& field = kCronFields[at];
    for (const std::string& range : split(lower_case(words[at]), ',')) {
      if (add_cron_range(field, range, schedule.*field.bits)) continue;
      return wrong(
          fmt::format("has '{}' as its {}; expected numbers from {} to {}, as in 1,3-5 or */2",
                      words[at], field.what, field.low, field.high));
    }
  }
  if (schedule.weekdays[7]) schedule.weekdays.set(0);
  schedule.either_day = words[2][0] != '*' && words[4][0] != '*';
  if (!schedule.either_day && !has_real_date(schedule))
    return wrong("never comes, because none of its months has such a day");
  return schedule;
}

WallTime next_time(const Schedule& schedule, const TimeZone& zone, WallTime after) {
  const auto today = chrono::floor<chrono::days>(after - WallTime() + zone(after));
  std::optional<WallTime> best;
  const auto offer = [&](WallTime time) {
    if (time > after && (!best || time < *best)) best = time;
  };
  // A change of the clocks at midnight mixes two days' times, so yesterday and tomorrow count too.
  // The loop ends because every date falls on every day of the week within 40 years.
  for (auto day = today - chrono::days(1); !best || day <= today + chrono::days(1); ++day) {
    if (runs_on_day(schedule, chrono::sys_days(day))) each_time_of_day(schedule, zone, day, offer);
  }
  return *best;
}

bool advance_schedule(ScheduleState& state, const Schedule& schedule, const TimeZone& zone,
                      WallTime now, LastRun last_run) {
  const auto continue_after = [&](WallTime time) {
    state.handled = time;
    state.next = next_time(schedule, zone, time);
  };
  if (state.handled - now > kClockSetBackMax) {
    state = {.discarded = std::max(state.discarded, state.handled)};
  } else if (state.next && state.next <= state.discarded && state.discarded <= now) {
    // The clock was only behind for a while, so the discarded time was right after all.
    continue_after(state.discarded);
    state.discarded = {};
  }
  if (!state.next) continue_after(std::max(now, state.handled));
  if (now < state.next) return false;
  const bool starts = last_run == LastRun::ended;
  state = {.skipped = starts ? WallTime() : state.next,
           .discarded = starts ? WallTime() : state.discarded};
  continue_after(now);
  return starts;
}

}  // namespace skep::model
