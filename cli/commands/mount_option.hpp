// The grammar of `--mount`: comma-separated key=value pairs, as Docker's command takes them.
//
// The value is one CSV record: a field in double quotes may contain commas
// ("volume-opt=o=addr=10.0.0.1,rw"), and a doubled quote inside it is a literal quote. Keys and
// Docker's keyword values are case-insensitive. Pure.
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
