// Docker's JSON, as translations and the command line read it.
//
// Keys keep their order. Reading is lenient, because an absent key and null mean the same to
// Docker.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string_view>

namespace skep::compose {

using Json = nlohmann::ordered_json;

// The value at "/Spec/Name", or null if any step is missing. The reference lives as long as `in`.
const Json& value_at(const Json& in, std::string_view path);

}  // namespace skep::compose
