// The JSON type for Docker API objects, and lookup by path. Used by compose/ and by the CLI.
//
// Keys keep their order. A missing key reads as null, because the two mean the same to Docker.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string_view>

namespace skep::compose {

using Json = nlohmann::ordered_json;

// The value at a path like "/Spec/Name", or null if missing. The reference lives as long as `in`.
const Json& value_at(const Json& in, std::string_view path);

}  // namespace skep::compose
