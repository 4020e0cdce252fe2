// Ids of 64 hex digits, as container tools expect, and the two timestamp formats.
//
// A task's container id is the SHA-256 of the task id. A task therefore always finds its container,
// even if the agent crashed between requesting it and persisting that. Execs and other objects with
// no cluster-wide name get a random id.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "core/model/ids.hpp"
#include "core/model/result.hpp"
#include "core/model/time.hpp"

namespace skep::agent {

// SHA-256 of `text` as 64 lower-case hex digits.
std::string sha256_hex(std::string_view text);

std::string container_id_of(model::TaskId task);

// 64 hex digits from the operating system's random source. Errors: internal if that is unavailable.
Result<std::string> random_hex_id();

// Parses an RFC 3339 timestamp ("2024-05-06T07:08:09.123456789Z", or with an offset). Returns zero
// for empty or malformed text.
model::WallTime parse_time_text(std::string_view text);

}  // namespace skep::agent
