// IPv4 addresses and subnets, stored as integers so that the allocator can do arithmetic on them.
//
// They are text only in input and output. The address 0.0.0.0 means "none", like the all-zero id.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace skep::model {

struct Ipv4 {
  uint32_t bits = 0;  // 10.0.0.1 is 0x0a000001

  // nullopt unless `text` is four decimal numbers with dots and without leading zeros.
  static std::optional<Ipv4> parse(std::string_view text);
  std::string str() const;
  explicit operator bool() const { return bits != 0; }
  auto operator<=>(const Ipv4&) const = default;
};

// An address with a prefix length: a subnet (10.0.1.0/24) or a host in one (10.0.1.5/24).
struct Cidr {
  Ipv4 address;
  uint8_t prefix = 0;  // bits, at most 32

  // nullopt unless `text` is "ADDRESS/PREFIX".
  static std::optional<Cidr> parse(std::string_view text);
  std::string str() const;
  explicit operator bool() const { return static_cast<bool>(address); }
  auto operator<=>(const Cidr&) const = default;

  // The number of addresses in the subnet, including its network and broadcast addresses.
  uint64_t size() const { return uint64_t{1} << (32 - prefix); }
  Ipv4 first() const { return {address.bits & ~static_cast<uint32_t>(size() - 1)}; }
  Ipv4 last() const { return {address.bits | static_cast<uint32_t>(size() - 1)}; }
  bool contains(Ipv4 other) const { return first() <= other && other <= last(); }
  bool overlaps(Cidr other) const { return first() <= other.last() && other.first() <= last(); }
};

// The MAC of the endpoint with this address: "02:42:" and its four bytes, as with Docker.
std::string mac_of(Ipv4 address);

}  // namespace skep::model
