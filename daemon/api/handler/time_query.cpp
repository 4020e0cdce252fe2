// Parses times in queries: Unix seconds, RFC 3339, or a duration before now.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/handler/time_query.hpp"

#include <optional>

#include "core/model/time_text.hpp"
#include "core/model/units.hpp"
#include "core/model/words.hpp"

namespace skep::api {
namespace {

constexpr int64_t kSecond = 1'000'000'000;

// "1700000000.123456789": more than nine decimals are cut off.
std::optional<int64_t> parse_seconds(std::string_view text) {
  const int64_t seconds = model::take_number<int64_t>(text).value_or(INT64_MAX);
  constexpr int64_t kSecondsMax = 9'000'000'000;  // the range of 64-bit nanoseconds
  if (seconds < -kSecondsMax || seconds > kSecondsMax) return std::nullopt;
  if (text.empty()) return seconds * kSecond;
  if (text.front() != '.') return std::nullopt;
  int64_t fraction = 0;
  int64_t scale = kSecond / 10;
  for (const char digit : text.substr(1)) {
    if (digit < '0' || digit > '9') return std::nullopt;
    fraction += (digit - '0') * scale;
    scale /= 10;
  }
  return seconds * kSecond + fraction;
}

}  // namespace

std::optional<model::WallTime> parse_moment(std::string_view text, model::WallTime now) {
  if (text.empty()) return std::nullopt;
  if (const auto seconds = parse_seconds(text)) return model::WallTime{*seconds};
  if (const auto time = model::parse_time(text)) return *time;
  const Result<model::Nanoseconds> before = model::parse_duration(text);
  if (before && before->count() >= 0) return now + -*before;
  return std::nullopt;
}

Result<model::WallTime> time_query(const Request& request, std::string_view name,
                                   model::WallTime now) {
  const std::string_view text = request.query_value(name);
  if (text.empty()) return model::WallTime{};
  if (const auto time = parse_moment(text, now)) return *time;
  return fail(ErrorKind::invalid,
              "query " + std::string(name) + ": '" + std::string(text) + "' is not a time");
}

Result<std::optional<model::WallTime>> until_filter(const Filters& filters, model::WallTime now) {
  const std::vector<std::string>& times = filters.values("until");
  if (times.size() > 1) return fail(ErrorKind::invalid, "more than one until filter specified");
  std::optional<model::WallTime> until;
  if (times.empty()) return until;
  until = parse_moment(times.front(), now);
  if (!until) return fail(ErrorKind::invalid, "invalid filter 'until=" + times.front() + "'");
  return until;
}

}  // namespace skep::api
