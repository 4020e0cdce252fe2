// Parses and formats IPv4 subnets, and searches a subnet for the next free address.
// SPDX-License-Identifier: Apache-2.0
#include "address_pool.hpp"

#include <array>
#include <cstdio>

#include "sdk/net/cidr.hpp"
#include "sdk/os/text.hpp"
#include "skep/cpp/network.hpp"

namespace skep::net_bridge {

std::string to_text(uint32_t address) {
  return sdk::Ipv4Subnet::text_of(address);
}

std::optional<Subnet> parse_subnet(std::string_view text) {
  const std::optional<uint32_t> address = os::ipv4_of(text);
  const uint32_t prefix = os::prefix_of(text).value_or(0);
  if (!address || prefix < 8 || prefix > 30) return std::nullopt;
  return Subnet{*address & ~(UINT32_MAX >> prefix), prefix};
}

std::string to_text(const Subnet& subnet) {
  return to_text(subnet.first) + "/" + std::to_string(subnet.prefix);
}

std::string mac_of(uint32_t address) {
  std::array<char, 18> buffer{};
  std::snprintf(buffer.data(), buffer.size(), "02:42:%02x:%02x:%02x:%02x", address >> 24,
                (address >> 16) & 0xff, (address >> 8) & 0xff, address & 0xff);
  return buffer.data();
}

bool AddressPool::usable(uint32_t address) const {
  return subnet_.contains(address) && address != subnet_.first && address != subnet_.last() &&
         address != gateway_ && !taken_.contains(address);
}

std::optional<uint32_t> AddressPool::take() {
  uint32_t candidate = last_given_;
  do {
    candidate = candidate == subnet_.last() ? subnet_.first : candidate + 1;
    if (usable(candidate)) {
      taken_.insert(candidate);
      last_given_ = candidate;
      return candidate;
    }
  } while (candidate != last_given_);
  return std::nullopt;
}

bool AddressPool::take(uint32_t address) {
  if (!usable(address)) return false;
  taken_.insert(address);
  // Make the next search for a free address start after this one, as if take() had chosen it.
  if (address > last_given_) last_given_ = address;
  return true;
}

}  // namespace skep::net_bridge
