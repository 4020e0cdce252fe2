// Splits, joins and compares the words that users type. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/model/result.hpp"

namespace skep::model {

// The parts between the separators; at least one.
std::vector<std::string> split(std::string_view text, char separator);
std::string join(const std::vector<std::string>& parts, std::string_view separator);
std::string replace_all(std::string_view text, std::string_view from, std::string_view to);
// Whether `word` is one of `words`, which are separated by spaces.
bool is_among(std::string_view word, std::string_view words);

// Splits words as a shell would, handling spaces, quotes and backslashes. Errors: invalid.
Result<std::vector<std::string>> shell_words(std::string_view text);

// The candidate closest to `word`, if it is close enough for `word` to be a typo.
std::optional<std::string> nearest_word(std::string_view word,
                                        const std::vector<std::string>& candidates);

}  // namespace skep::model
