// Parses the value of `--mount`: comma-separated key=value pairs, as in the docker CLI.
//
// The value is one CSV record: a field in double quotes may contain commas
// ("volume-opt=o=addr=10.0.0.1,rw"), and a doubled quote inside it is a literal quote. Keys, and
// keyword values such as the mount type, are case-insensitive. Has no side effects.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "cli/json.hpp"
#include "core/base/result.hpp"

namespace skep::cli {

// Parses "type=volume,source=data,target=/data,..." into the Engine API's Mount. Errors: invalid,
// with Docker's messages.
Result<Json> parse_mount(const std::string& text);

}  // namespace skep::cli
