// Reads addresses that may have a prefix length, as in 10.0.0.2/24. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "sdk/os/text.hpp"
#include "skep/cpp/network.hpp"

namespace skep::os {

inline std::string without_prefix(std::string_view text) {
  return std::string(text.substr(0, text.find('/')));
}

// In host byte order.
inline std::optional<uint32_t> ipv4_of(std::string_view text) {
  return sdk::Ipv4Subnet::number_of(without_prefix(text));
}

// nullopt unless the text ends in a length from 0 to 32.
inline std::optional<uint32_t> prefix_of(std::string_view text) {
  const auto length = parse_number<uint32_t>(text.substr(text.find('/') + 1));
  return length <= 32u ? length : std::nullopt;
}

}  // namespace skep::os
