// Parses and formats the durations, sizes, ages and times in the CLI's options and output.
//
// The underlying parsers for durations and times are in core/model.
// SPDX-License-Identifier: Apache-2.0
#include "cli/values.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <cmath>
#include <cstdio>
#include <ctime>

#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "core/base/units.hpp"

namespace skep::cli {
namespace {

constexpr int64_t kSecondNs = 1'000'000'000;

bool is_digit(char c) {
  return c >= '0' && c <= '9';
}

std::string scaled_bytes(uint64_t bytes, double base, const std::array<std::string_view, 7>& units,
                         int digits) {
  double value = static_cast<double>(bytes);
  size_t unit = 0;
  while (value >= base && unit + 1 < units.size()) {
    value /= base;
    ++unit;
  }
  std::array<char, 32> buffer;
  const int length = std::snprintf(buffer.data(), buffer.size(), "%.*g", digits, value);
  return std::string(buffer.data(), static_cast<size_t>(length)) + std::string(units[unit]);
}

std::string without_final_zeros(std::string text) {
  if (text.find('.') == std::string::npos) return text;
  while (text.ends_with('0')) text.pop_back();
  if (text.ends_with('.')) text.pop_back();
  return text;
}

}  // namespace

Result<int64_t> parse_duration_ns(std::string_view text) {
  SKEP_TRY_ASSIGN(const model::Nanoseconds length, model::parse_duration(text));
  return length.count();
}

std::string format_duration(int64_t nanoseconds) {
  return model::format_duration(model::Nanoseconds(nanoseconds));
}

std::string format_decimal_bytes(uint64_t bytes) {
  return scaled_bytes(bytes, 1000.0, {"B", "kB", "MB", "GB", "TB", "PB", "EB"}, 3);
}

std::string format_binary_bytes(uint64_t bytes) {
  return scaled_bytes(bytes, 1024.0, {"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"}, 4);
}

std::optional<bool> parse_boolean(std::string_view text) {
  if (model::is_among(text, "1 t T true TRUE True")) return true;
  if (model::is_among(text, "0 f F false FALSE False")) return false;
  return std::nullopt;
}

Result<int64_t> parse_nano_cpus(std::string_view text) {
  constexpr double kCpusMax = 1e9;
  const double value = model::parse_number<double>(text, std::chars_format::fixed).value_or(-1);
  if (!(value >= 0 && value <= kCpusMax)) {  // negated, so that "nan" fails too
    return fail(ErrorKind::invalid, "not a number of CPUs (it looks like \"0.5\")");
  }
  const double nano = value * 1e9;
  if (std::abs(nano - std::round(nano)) > 1e-3) {
    return fail(ErrorKind::invalid, "value is too precise; use at most nine decimal places");
  }
  return std::llround(nano);
}

std::string human_duration(model::Nanoseconds length) {
  const int64_t seconds = length.count() / kSecondNs;
  const int64_t minutes = seconds / 60;
  const int64_t hours = (seconds + 1800) / 3600;  // rounded, as docker does
  if (seconds < 1) return "Less than a second";
  if (seconds == 1) return "1 second";
  if (seconds < 60) return fmt::format("{} seconds", seconds);
  if (minutes == 1) return "About a minute";
  if (minutes < 60) return fmt::format("{} minutes", minutes);
  if (hours == 1) return "About an hour";
  if (hours < 48) return fmt::format("{} hours", hours);
  if (hours < 24 * 7 * 2) return fmt::format("{} days", hours / 24);
  if (hours < 24 * 30 * 2) return fmt::format("{} weeks", hours / 24 / 7);
  if (hours < 24 * 365 * 2) return fmt::format("{} months", hours / 24 / 30);
  return fmt::format("{} years", seconds / 3600 / 24 / 365);
}

std::string format_time(model::WallTime time) {
  const std::time_t seconds = static_cast<std::time_t>(time.unix_ns / kSecondNs);
  std::tm parts{};
  gmtime_r(&seconds, &parts);
  std::array<char, 64> date;
  std::strftime(date.data(), date.size(), "%Y-%m-%d %H:%M:%S", &parts);
  return without_final_zeros(fmt::format("{}.{:09}", date.data(), time.unix_ns % kSecondNs)) +
         " +0000 UTC";
}

Result<std::string> parse_moment(std::string_view text, model::WallTime now) {
  const bool is_number =
      !text.empty() && std::ranges::all_of(text, [](char c) { return is_digit(c) || c == '.'; });
  if (is_number) return std::string(text);
  std::optional<model::WallTime> time = model::parse_time(text);
  if (!time && text.size() == 10) time = model::parse_time(std::string(text) + "T00:00:00Z");
  if (!time && text.size() == 19) time = model::parse_time(std::string(text) + "Z");
  if (!time) {
    const auto days = text.ends_with('d')
                          ? model::parse_number<uint16_t>(text.substr(0, text.size() - 1))
                          : std::nullopt;
    const Result<int64_t> ago =
        parse_duration_ns(days ? std::to_string(*days * 24) + "h" : std::string(text));
    if (!ago) {
      return fail(ErrorKind::invalid, "\"" + std::string(text) +
                                          "\" is neither a time such as 2006-01-02T15:04:05Z nor "
                                          "a duration such as 42m");
    }
    if (*ago >= 0) return std::to_string(*ago) + "ns";
    time = model::WallTime{now.unix_ns - *ago};
  }
  return fmt::format("{}.{:09}", time->unix_ns / kSecondNs, time->unix_ns % kSecondNs);
}

std::string short_id(std::string_view id) {
  constexpr size_t kShortIdCharacters = 12;
  constexpr std::string_view kDigest = "sha256:";
  if (id.starts_with(kDigest)) id.remove_prefix(kDigest.size());
  return std::string(id.substr(0, kShortIdCharacters));
}

std::string capitalized(std::string text) {
  if (!text.empty() && text[0] >= 'a' && text[0] <= 'z') text[0] = static_cast<char>(text[0] - 32);
  return text;
}

std::string_view stripped(std::string_view text) {
  constexpr std::string_view kBlanks = " \t\r";
  text.remove_prefix(std::min(text.find_first_not_of(kBlanks), text.size()));
  return text.substr(0, text.find_last_not_of(kBlanks) + 1);
}

std::string ellipsis(std::string_view text, size_t characters) {
  // Count UTF-8 code points, not bytes, so that the text is never cut inside a character.
  size_t count = 0;
  size_t cut = 0;
  for (size_t i = 0; i < text.size(); ++i) {
    if ((static_cast<unsigned char>(text[i]) & 0xC0) == 0x80) continue;
    if (count + 1 == characters) cut = i;
    ++count;
  }
  if (count <= characters) return std::string(text);
  return std::string(text.substr(0, cut)) + "…";
}

bool natural_less(std::string_view a, std::string_view b) {
  size_t i = 0;
  size_t j = 0;
  while (i < a.size() && j < b.size()) {
    if (is_digit(a[i]) && is_digit(b[j])) {
      size_t a_end = i;
      size_t b_end = j;
      while (a_end < a.size() && is_digit(a[a_end])) ++a_end;
      while (b_end < b.size() && is_digit(b[b_end])) ++b_end;
      while (i + 1 < a_end && a[i] == '0') ++i;
      while (j + 1 < b_end && b[j] == '0') ++j;
      if (a_end - i != b_end - j) return a_end - i < b_end - j;
      const int order = a.substr(i, a_end - i).compare(b.substr(j, b_end - j));
      if (order != 0) return order < 0;
      i = a_end;
      j = b_end;
      continue;
    }
    if (a[i] != b[j]) return a[i] < b[j];
    ++i;
    ++j;
  }
  return a.size() - i < b.size() - j;
}

}  // namespace skep::cli
