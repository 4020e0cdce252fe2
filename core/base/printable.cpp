// Escapes unprintable text. It decodes UTF-8, because control characters exist outside ASCII too.
// SPDX-License-Identifier: Apache-2.0
#include "core/base/printable.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <cstdint>

namespace skep::model {
namespace {

bool is_printable(uint32_t code) {
  const auto in = [code](uint32_t first, uint32_t last) { return code >= first && code <= last; };
  const bool control = code < 0x20 || in(0x7f, 0x9f);
  const bool changes_layout = in(0x2028, 0x202e) || in(0x2066, 0x2069);
  const bool invalid = in(0xd800, 0xdfff) || code > 0x10ffff;
  return !control && !changes_layout && !invalid;
}

// The length in bytes of the first character, or 0 if it must be escaped.
size_t printable_length(std::string_view text) {
  // The lowest code point for each encoded length; a lower code is an overlong encoding.
  constexpr std::array<uint32_t, 5> kLowestCode = {0, 0, 0x80, 0x800, 0x10000};
  const auto first = static_cast<uint8_t>(text.front());
  const auto length = static_cast<size_t>(std::countl_one(first));
  if (length == 0) return is_printable(first) ? 1 : 0;
  if (length == 1 || length > 4 || length > text.size()) return 0;
  uint32_t code = first & (0x7fu >> length);
  for (const char next : text.substr(1, length - 1)) {
    const auto byte = static_cast<uint8_t>(next);
    if (std::countl_one(byte) != 1) return 0;
    code = (code << 6) | (byte & 0x3fu);
  }
  return code >= kLowestCode[length] && is_printable(code) ? length : 0;
}

}  // namespace

std::string printable(std::string_view text) {
  constexpr std::string_view kNibbles = "0123456789abcdef";
  const auto is_plain_ascii = [](char byte) { return byte >= ' ' && byte <= '~'; };
  if (std::ranges::all_of(text, is_plain_ascii)) return std::string(text);  // nearly all text is
  std::string safe;
  safe.reserve(text.size());
  while (!text.empty()) {
    const size_t length = printable_length(text);
    const size_t byte = static_cast<uint8_t>(text.front());
    if (length > 0) {
      safe += text.substr(0, length);
    } else if (byte == '\n') {
      safe += "\\n";
    } else {
      safe += {'\\', 'x', kNibbles[byte / 16], kNibbles[byte % 16]};
    }
    text.remove_prefix(length > 0 ? length : 1);
  }
  return safe;
}

}  // namespace skep::model
