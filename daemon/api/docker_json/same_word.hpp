// Case-insensitive comparison, as Docker uses for JSON field names, some enums and query booleans.
//
// Only ASCII letters are folded, since all names in the API are ASCII.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>
#include <string_view>

namespace skep::docker_json {

constexpr bool same_word(std::string_view a, std::string_view b) {
  const auto lower = [](char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c + 32) : c; };
  return std::ranges::equal(a, b, {}, lower, lower);
}

}  // namespace skep::docker_json
