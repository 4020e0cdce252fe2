// Parses and prints durations such as "1m30s", and parses sizes such as "512m".
// SPDX-License-Identifier: Apache-2.0
#include "core/base/units.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdio>
#include <string>

#include "core/base/text.hpp"

namespace skep::model {
namespace {

constexpr int64_t kSecond = 1'000'000'000;
constexpr int64_t kMinute = 60 * kSecond;

struct Unit {
  std::string_view name;
  int64_t nanoseconds;
};
// "µs" is listed twice, because "µ" may be typed as the micro sign or as the Greek letter mu.
constexpr std::array<Unit, 8> kUnits = {{{"ns", 1},
                                         {"us", 1'000},
                                         {"\u00b5s", 1'000},
                                         {"\u03bcs", 1'000},
                                         {"ms", 1'000'000},
                                         {"s", kSecond},
                                         {"m", kMinute},
                                         {"h", 60 * kMinute}}};

bool belongs_to_number(char c) {
  return (c >= '0' && c <= '9') || c == '.';
}

// Formats `nanoseconds` as a decimal multiple of `unit`, without trailing zeros: "1.5ms".
std::string in_units_of(int64_t unit, const char* name, int64_t nanoseconds) {
  std::array<char, 64> buffer;
  std::snprintf(buffer.data(), buffer.size(), "%lld.%09lld",
                static_cast<long long>(nanoseconds / unit),
                static_cast<long long>(nanoseconds % unit * (kSecond / unit)));
  std::string text = buffer.data();
  text.erase(text.find_last_not_of('0') + 1);
  if (text.ends_with('.')) text.pop_back();
  return text + name;
}

}  // namespace

Result<Nanoseconds> parse_duration(std::string_view text) {
  const auto refuse = [](std::string_view why) {
    return fail(ErrorKind::invalid,
                std::string(why) + " (a duration looks like \"1m30s\", units ns|us|ms|s|m|h)");
  };
  const bool negative = text.starts_with('-');
  if (negative || text.starts_with('+')) text.remove_prefix(1);
  if (text == "0") return Nanoseconds(0);
  if (text.empty()) return refuse("empty duration");
  double total = 0;
  while (!text.empty()) {
    const auto digits =
        static_cast<size_t>(std::ranges::find_if_not(text, belongs_to_number) - text.begin());
    const auto value = parse_number<double>(text.substr(0, digits), std::chars_format::fixed);
    if (!value) return refuse("not a duration");
    text.remove_prefix(digits);
    const auto letters =
        static_cast<size_t>(std::ranges::find_if(text, belongs_to_number) - text.begin());
    const std::string_view name = text.substr(0, letters);
    text.remove_prefix(letters);
    const auto* unit = std::ranges::find(kUnits, name, &Unit::name);
    if (name.empty()) return refuse("missing unit in duration");
    if (unit == kUnits.end()) return refuse("unknown unit \"" + std::string(name) + "\"");
    total += *value * static_cast<double>(unit->nanoseconds);
  }
  constexpr double kLongest = 9.2e18;
  if (total > kLongest) return refuse("too long a duration");
  const int64_t nanoseconds = std::llround(total);
  return Nanoseconds(negative ? -nanoseconds : nanoseconds);
}

std::string format_duration(Nanoseconds length) {
  int64_t left = length.count();
  if (left == 0) return "0s";
  if (left < 0) return "-" + format_duration(-length);
  if (left < 1'000) return std::to_string(left) + "ns";
  if (left < 1'000'000) return in_units_of(1'000, "\u00b5s", left);
  if (left < kSecond) return in_units_of(1'000'000, "ms", left);
  const int64_t minutes = left / kMinute;
  left %= kMinute;
  std::string text;
  if (minutes >= 60) text += std::to_string(minutes / 60) + "h";
  if (minutes > 0) text += std::to_string(minutes % 60) + "m";
  return text + in_units_of(kSecond, "s", left);
}

Result<int64_t> parse_size(std::string_view text) {
  const size_t digits = std::min(text.find_first_not_of("0123456789."), text.size());
  const double value = parse_number<double>(text.substr(0, digits)).value_or(-1);
  if (value < 0) {
    return fail(ErrorKind::invalid, "not a size (a size looks like \"512m\" or \"1g\")");
  }
  std::string_view rest = text.substr(digits);
  while (rest.starts_with(' ')) rest.remove_prefix(1);
  const std::string suffix = lower_case(rest);
  constexpr std::string_view kSizeUnits = "bkmgtp";
  const size_t unit = suffix.empty() ? 0 : kSizeUnits.find(suffix.front());
  const std::string_view tail = std::string_view(suffix).substr(suffix.empty() ? 0 : 1);
  const bool known_tail = tail.empty() || (unit != 0 && (tail == "b" || tail == "ib"));
  if (unit == std::string_view::npos || !known_tail) {
    return fail(ErrorKind::invalid, "invalid suffix: '" + std::string(rest) + "'");
  }
  const double bytes = value * std::pow(1024.0, static_cast<double>(unit));
  if (bytes > 9.2e18) return fail(ErrorKind::invalid, "too large a size");
  return static_cast<int64_t>(bytes);
}

}  // namespace skep::model
