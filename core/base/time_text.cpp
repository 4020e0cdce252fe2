// Parses and prints RFC 3339 times with std::chrono, without locales or a time zone database.
// SPDX-License-Identifier: Apache-2.0
#include "core/base/time_text.hpp"

#include <chrono>

#include "core/base/text.hpp"

namespace skep::model {
namespace {

constexpr int64_t kNanosPerSecond = 1'000'000'000;

// Writes `value` in decimal into the zero-filled field of `text` that ends before index `end`.
// snprintf is too slow: with it, timestamps were a twelfth of the cost of listing tasks.
void put_digits(std::string& text, size_t end, int64_t value) {
  for (; value > 0; value /= 10) text[--end] = static_cast<char>('0' + value % 10);
}

// Formats `time` as RFC 3339. A WallTime's year is from 1677 to 2262, so it fits four digits.
std::string print(WallTime time, bool trim) {
  using namespace std::chrono;
  if (!time) return "0001-01-01T00:00:00Z";
  const sys_seconds moment{floor<seconds>(nanoseconds(time.unix_ns))};
  const sys_days day = floor<days>(moment);
  const year_month_day date{day};
  const hh_mm_ss clock{moment - day};
  std::string text = "0000-00-00T00:00:00.000000000Z";
  put_digits(text, 4, static_cast<int>(date.year()));
  put_digits(text, 7, static_cast<unsigned>(date.month()));
  put_digits(text, 10, static_cast<unsigned>(date.day()));
  put_digits(text, 13, clock.hours().count());
  put_digits(text, 16, clock.minutes().count());
  put_digits(text, 19, clock.seconds().count());
  put_digits(text, 29, (time.unix_ns % kNanosPerSecond + kNanosPerSecond) % kNanosPerSecond);
  if (!trim) return text;
  const size_t last = text.find_last_not_of("0Z");
  text.replace(text[last] == '.' ? last : last + 1, std::string::npos, "Z");
  return text;
}

// Consumes exactly `width` leading digits.
std::optional<int> take_digits(std::string_view& text, size_t width) {
  if (text.size() < width) return std::nullopt;
  const std::optional<uint16_t> value = parse_number<uint16_t>(text.substr(0, width));
  text.remove_prefix(width);
  return value;
}

bool take(std::string_view& text, char wanted) {
  if (text.empty() || text.front() != wanted) return false;
  text.remove_prefix(1);
  return true;
}

std::optional<int64_t> take_fraction(std::string_view& text) {
  if (!take(text, '.')) return 0;
  int64_t value = 0;
  int64_t scale = kNanosPerSecond;
  bool any = false;
  while (!text.empty() && text.front() >= '0' && text.front() <= '9') {
    if (scale > 1) {
      scale /= 10;
      value += (text.front() - '0') * scale;
    }
    any = true;
    text.remove_prefix(1);
  }
  return any ? std::optional<int64_t>(value) : std::nullopt;
}

// Consumes a time zone ("Z", "+02:00") and returns its offset in seconds east of UTC.
std::optional<int64_t> take_zone(std::string_view& text) {
  if (take(text, 'Z')) return 0;
  const bool east = take(text, '+');
  if (!east && !take(text, '-')) return std::nullopt;
  const std::optional<int> hours = take_digits(text, 2);
  if (!hours || !take(text, ':')) return std::nullopt;
  const std::optional<int> minutes = take_digits(text, 2);
  if (!minutes) return std::nullopt;
  const int64_t offset = *hours * 3600 + *minutes * 60;
  return east ? offset : -offset;
}

}  // namespace

std::string time_text(WallTime time) {
  return print(time, true);
}

std::string time_text_nine(WallTime time) {
  return print(time, false);
}

std::optional<WallTime> parse_time(std::string_view text) {
  using namespace std::chrono;
  const auto year_number = take_digits(text, 4);
  if (!year_number || !take(text, '-')) return std::nullopt;
  const auto month_number = take_digits(text, 2);
  if (!month_number || !take(text, '-')) return std::nullopt;
  const auto day_number = take_digits(text, 2);
  if (!day_number || (!take(text, 'T') && !take(text, 't') && !take(text, ' ')))
    return std::nullopt;
  const auto hour = take_digits(text, 2);
  if (!hour || !take(text, ':')) return std::nullopt;
  const auto minute = take_digits(text, 2);
  if (!minute || !take(text, ':')) return std::nullopt;
  const auto second = take_digits(text, 2);
  if (!second) return std::nullopt;
  const std::optional<int64_t> fraction = take_fraction(text);
  const std::optional<int64_t> zone = fraction ? take_zone(text) : std::nullopt;
  if (!zone || !text.empty()) return std::nullopt;
  const year_month_day date{year(*year_number), month(static_cast<unsigned>(*month_number)),
                            day(static_cast<unsigned>(*day_number))};
  if (!date.ok() || *hour > 23 || *minute > 59 || *second > 60) return std::nullopt;
  if (*year_number == 1) return WallTime{};
  // 64 bits of nanoseconds cover 1677 to 2262.
  if (*year_number < 1678 || *year_number > 2261) return std::nullopt;
  const int64_t seconds =
      duration_cast<std::chrono::seconds>(sys_days(date).time_since_epoch()).count() +
      *hour * 3600 + *minute * 60 + *second - *zone;
  return WallTime{seconds * kNanosPerSecond + *fraction};
}

WallTime time_or_unset(std::string_view text) {
  return parse_time(text).value_or(WallTime{});
}

}  // namespace skep::model
