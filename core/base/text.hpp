// Splits, joins and compares text, and parses the numbers in it. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <charconv>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"

namespace skep::model {

// Removes a number from the start of `text`, and returns it. Nullopt, with `text` unchanged, if
// there is none or it doesn't fit. No space or plus sign may precede it. `format` is an integer's
// base (10 if absent), or a std::chars_format.
template <class Number>
std::optional<Number> take_number(std::string_view& text, auto... format) {
  Number number{};
  const auto read = std::from_chars(text.data(), text.data() + text.size(), number, format...);
  if (read.ec != std::errc()) return std::nullopt;
  text.remove_prefix(static_cast<size_t>(read.ptr - text.data()));
  return number;
}

// Parses all of `text` as a number, as take_number() does. Nullopt if any text is left over.
template <class Number>
std::optional<Number> parse_number(std::string_view text, auto... format) {
  const std::optional<Number> number = take_number<Number>(text, format...);
  return text.empty() ? number : std::nullopt;
}

// Appends `item` to `list`, after `separator` unless the list is empty.
void append_item(std::string& list, std::string_view separator, std::string_view item);

// The parts between the separators; at least one.
std::vector<std::string> split(std::string_view text, char separator);
std::string join(const std::vector<std::string>& parts, std::string_view separator);
std::string replace_all(std::string_view text, std::string_view from, std::string_view to);
// These functions know only ASCII letters and digits, whatever the locale.
std::string lower_case(std::string_view text);
std::string upper_case(std::string_view text);
// Whether `text` has only letters, digits and characters of `others`.
bool is_alphanumeric(std::string_view text, std::string_view others = {});
// Two lower-case digits for each byte.
std::string to_hex(const void* bytes, size_t count);
// The part of `text` without the spaces, tabs and line breaks at its ends.
std::string_view trimmed(std::string_view text);
// A 64-bit hash (FNV-1a) that is the same on all machines. Collisions can be made on purpose.
uint64_t fnv1a(std::string_view text);
// Whether `word` is one of `words`, which are separated by spaces.
bool is_among(std::string_view word, std::string_view words);

// Splits words as a shell would, handling spaces, quotes and backslashes. Errors: invalid.
Result<std::vector<std::string>> shell_words(std::string_view text);

// The candidate closest to `word`, if it is close enough for `word` to be a typo.
std::optional<std::string> nearest_word(std::string_view word,
                                        const std::vector<std::string>& candidates);

}  // namespace skep::model
