// Durations and sizes as people write them: "1m30s", "500ms", "512m", "1.5GiB", "4096".
//
// The units of a duration are Go's, since Docker users type those: ns, us (µs), ms, s, m, h. Each
// unit follows a number that may have a fraction.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "core/base/time.hpp"

namespace skep::model {

// Parses a duration such as "1m30s". Returns `invalid` for malformed text and for values that
// overflow 64 bits of nanoseconds (292 years).
Result<Nanoseconds> parse_duration(std::string_view text);
// Formats a duration as Go does, such as "1m30s": no leading zero units, and "0s" for zero.
std::string format_duration(Nanoseconds length);

// Parses a size such as "512m" into bytes. All units are powers of 1024. Errors: invalid.
Result<int64_t> parse_size(std::string_view text);

}  // namespace skep::model
