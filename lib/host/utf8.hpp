// Validates and sanitizes a driver's output, which the contract requires to be UTF-8.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace skep::host {

// Whether `text` is UTF-8: no overlong form, no surrogate, nothing above U+10FFFF, nothing cut off.
bool is_utf8(std::string_view text);

// Truncates `text` to at most `bytes_max` at a character boundary. Replaces each invalid byte with
// '?'.
std::string readable(std::string_view text, size_t bytes_max);

}  // namespace skep::host
