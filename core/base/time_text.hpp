// Times as Docker writes them: RFC 3339, up to nine decimals, UTC, and year 1 for "not set".
//
// Pure conversions between text and WallTime. Parsing applies the zone offset. Printing drops the
// fraction's trailing zeros unless a fixed width is requested (to align log lines).
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "core/base/time.hpp"

namespace skep::model {

// "2026-08-04T10:00:00.123Z"; "0001-01-01T00:00:00Z" for the zero time.
std::string time_text(WallTime time);
// Formats `time` as RFC 3339, always with nine decimals: "2026-08-04T10:00:00.123000000Z".
std::string time_text_nine(WallTime time);
// Returns nullopt unless the text is RFC 3339 with a year from 1678 to 2261, or year 1 (the zero
// time).
std::optional<WallTime> parse_time(std::string_view text);
// Like parse_time(), but returns the zero time ("not set") for empty or malformed text.
WallTime time_or_unset(std::string_view text);

}  // namespace skep::model
