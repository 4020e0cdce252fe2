// Turns the bytes of a file that a person has saved into text, so that its editor makes no difference.
//
// Every such file comes through here, but for YAML, which libyaml decodes, and the data of secrets and
// configs, whose bytes stay as they are. Only UTF-8 is read: no encoding is guessed. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.hpp"

namespace skep::model {

inline constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";
inline constexpr std::string_view kNoBreakSpace = "\xC2\xA0";

// The text without byte order marks at the start of its lines, and with \n for each line break. A line that
// starts with # may have any encoding; if that isn't UTF-8, the line becomes empty.
// Errors: invalid, as "NAME:LINE: ...". The message has nothing of the text, which may be a secret.
Result<std::string> text_of_file(std::string_view name, std::string_view bytes);

// Whether `text` stands between curly quotes, which web pages and word processors make of plain ones.
bool has_curly_quotes(std::string_view text);

}  // namespace skep::model
