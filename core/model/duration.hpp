// Durations as people write them and as Docker prints them: "1m30s", "500ms", "2160h0m0s".
//
// The units are Go's, since Docker users type those: ns, us (µs), ms, s, m, h. Each follows a
// number that may have a fraction.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

#include "core/model/result.hpp"
#include "core/model/time.hpp"

namespace skep::model {

// Returns `invalid` for malformed text and for values that overflow 64 bits of nanoseconds (292
// years).
Result<Nanoseconds> parse_duration(std::string_view text);
// Go's format: largest unit first, no leading zero units, "0s" for zero.
std::string format_duration(Nanoseconds length);

}  // namespace skep::model
