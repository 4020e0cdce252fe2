// Parses human-readable sizes: "512m", "1.5GiB", "4096".
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string_view>

#include "core/model/result.hpp"

namespace skep::model {

// Returns bytes, or `invalid` for malformed text. Units are powers of 1024 however they are spelt.
Result<int64_t> parse_size(std::string_view text);

}  // namespace skep::model
