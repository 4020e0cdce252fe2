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

// Returns `invalid` for malformed text and for values that overflow 64 bits of nanoseconds (292
// years).
Result<Nanoseconds> parse_duration(std::string_view text);
// Go's format: largest unit first, no leading zero units, "0s" for zero.
std::string format_duration(Nanoseconds length);

// Returns bytes, or `invalid` for malformed text. Units are powers of 1024 however they are spelt.
Result<int64_t> parse_size(std::string_view text);

}  // namespace skep::model
