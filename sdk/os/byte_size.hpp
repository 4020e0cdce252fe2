// Parses sizes such as "10m" in a volume's options. skep's own drivers share this; it isn't part of
// the public driver API.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <string>

namespace skep {

// Parses "10m", "1g", "1GiB" or "4096" into bytes, with units of 1024; nullopt if invalid.
inline std::optional<int64_t> bytes_of(const std::string& text) {
  constexpr std::string_view kUnits = "kmgtp";
  size_t at = 0;
  int64_t value = 0;
  for (; at < text.size() && text[at] >= '0' && text[at] <= '9'; ++at) {
    if (value > (std::numeric_limits<int64_t>::max() - 9) / 10) return std::nullopt;
    value = value * 10 + (text[at] - '0');
  }
  if (at == 0 || value == 0) return std::nullopt;
  std::string rest = text.substr(at);
  for (char& c : rest) c = static_cast<char>(c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c);
  const size_t power = rest.empty() ? kUnits.npos : kUnits.find(rest[0]);
  if (power != kUnits.npos) {
    rest.erase(0, 1);
    for (size_t i = 0; i <= power; ++i) {
      if (value > std::numeric_limits<int64_t>::max() / 1024) return std::nullopt;
      value *= 1024;
    }
  }
  if (rest == "ib" && power == kUnits.npos) return std::nullopt;
  if (!rest.empty() && rest != "b" && rest != "ib") return std::nullopt;
  return value;
}

}  // namespace skep
