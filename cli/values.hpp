// Parses and formats human-readable durations, CPUs, ages and times. core/base/units.hpp parses
// sizes.
//
// The parsers accept what the Docker CLI accepts ("1m30s", "0.5"), and the formatters print what it
// prints ("About a minute", "1.5MB"). Nothing here reads a clock: the caller passes "now".
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "core/base/time.hpp"

namespace skep::cli {

// Converts "300ms", "1m30s", "-1.5h", "0" to nanoseconds; a number without a unit is refused.
Result<int64_t> parse_duration_ns(std::string_view text);

// Formats a duration as Go does: "1m30s", "500ms", "2160h0m0s", "0s".
std::string format_duration(int64_t nanoseconds);

// Formats a size in powers of 1000, with three digits: "1.24MB" (images).
std::string format_decimal_bytes(uint64_t bytes);

// Formats a size in powers of 1024, with four digits: "3.832GiB" (memory).
std::string format_binary_bytes(uint64_t bytes);

// Parses "true", "t", "1" and their opposites, as Go reads them; nullopt for anything else.
std::optional<bool> parse_boolean(std::string_view text);

// Converts "0.5" to billionths of a CPU. Rejects finer precision.
Result<int64_t> parse_nano_cpus(std::string_view text);

// Formats an elapsed time: "5 seconds", "About a minute", "3 weeks".
std::string human_duration(model::Nanoseconds length);

// docker's human-readable time format: "2026-01-02 03:04:05.123456789 +0000 UTC".
std::string format_time(model::WallTime time);

// Parses a `--since` or `--until` value: RFC 3339, unix seconds, or a duration before now. Returns
// the API's format. A time in the past stays a duration, because the daemon's clock may differ from ours.
Result<std::string> parse_moment(std::string_view text, model::WallTime now);

// The first 12 characters of an id, without "sha256:".
std::string short_id(std::string_view id);
// Converts the first letter to upper case.
std::string capitalized(std::string text);
// Removes spaces, tabs and carriage returns from both ends.
std::string_view stripped(std::string_view text);

// Truncates to `characters`, ending with "…".
std::string ellipsis(std::string_view text, size_t characters);

// Compares names, with numbers by their value: "web2" comes before "web10".
bool natural_less(std::string_view a, std::string_view b);

}  // namespace skep::cli
