// Makes untrusted text safe for a log or a terminal: it can't start a new line or send an escape
// sequence. Backslashes are kept, so escaping twice changes nothing, and it can't be reversed.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

namespace skep::model {

// Writes a line feed as `\n`. Writes other control characters, Unicode's line separators and text
// direction overrides, and bytes that aren't valid UTF-8 as `\xNN`.
std::string printable(std::string_view text);

}  // namespace skep::model
