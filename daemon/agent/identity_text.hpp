// Ids of 64 hex digits, as container tools expect.
//
// A task's container id is the SHA-256 of the task id. A task therefore always finds its container,
// even if the agent crashed between requesting it and persisting that. Execs and other objects with
// no cluster-wide name get a random id.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

#include "core/model/ids.hpp"
#include "core/model/result.hpp"

namespace skep::agent {

// SHA-256 of `text` as 64 lower-case hex digits.
std::string sha256_hex(std::string_view text);

std::string container_id_of(model::TaskId task);

// 64 hex digits from the operating system's random source. Errors: internal if that is unavailable.
Result<std::string> random_hex_id();

}  // namespace skep::agent
