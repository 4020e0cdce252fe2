// Converts 128-bit ids to and from base 36: most significant digit first, padded to 25 characters.
// SPDX-License-Identifier: Apache-2.0
#include "core/base/ids.hpp"

namespace skep::model {
namespace {

__extension__ using uint128 = unsigned __int128;

uint128 as_number(IdBits bits) {
  return (static_cast<uint128>(bits.high) << 64) | bits.low;
}

int digit_value(char c) {
  if (c >= '0' && c <= '9') return c - '0';
  if (c >= 'a' && c <= 'z') return c - 'a' + 10;
  return -1;
}

}  // namespace

std::string id_text(IdBits bits) {
  std::string text(kIdLength, '0');
  // 128-bit division is slow, so split off twelve base-36 digits at a time; those fit in 64 bits.
  constexpr uint64_t kTwelveDigits = 4'738'381'338'321'616'896;
  size_t end = kIdLength;
  for (uint128 rest = as_number(bits); rest != 0; rest /= kTwelveDigits, end -= 12) {
    size_t at = end;
    for (auto group = static_cast<uint64_t>(rest % kTwelveDigits); group != 0; group /= 36) {
      text[--at] = "0123456789abcdefghijklmnopqrstuvwxyz"[group % 36];
    }
  }
  return text;
}

std::optional<IdBits> parse_id_text(std::string_view text) {
  if (text.size() != kIdLength) return std::nullopt;
  uint128 value = 0;
  for (const char c : text) {
    const int digit = digit_value(c);
    if (digit < 0) return std::nullopt;
    value = value * 36 + static_cast<uint128>(digit);
  }
  const IdBits bits{static_cast<uint64_t>(value >> 64), static_cast<uint64_t>(value)};
  // Detect overflow by converting back to text: 25 digits of base 36 can exceed 2^128, and `value`
  // has then wrapped around to a different id.
  if (id_text(bits) != text) return std::nullopt;
  return bits;
}

std::optional<IdBits> first_with_prefix(std::string_view prefix) {
  if (prefix.size() > kIdLength) return std::nullopt;
  std::string text(prefix);
  text.resize(kIdLength, '0');
  return parse_id_text(text);
}

}  // namespace skep::model
