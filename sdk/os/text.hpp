// Parses numbers and joins lists, for drivers and the code that loads them. They can't include
// core/, whose base/text.hpp has the same two functions. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <charconv>
#include <optional>
#include <string>
#include <string_view>

namespace skep::os {

// Parses all of `text` as an integer; spaces and a plus sign aren't allowed. Returns nullopt if it
// is malformed or out of range.
template <class Number>
std::optional<Number> parse_number(std::string_view text, int base = 10) {
  Number number{};
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number, base);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return number;
}

// Appends `item` to `list`, after `separator` unless the list is empty.
inline void append_item(std::string& list, std::string_view separator, std::string_view item) {
  list.append(list.empty() ? "" : separator).append(item);
}

}  // namespace skep::os
