// Allocates the addresses of one IPv4 subnet round-robin.
//
// The search starts after the last allocated address and wraps around. So a freed address is reused
// as late as possible, and a peer's stale neighbour entry has time to expire. The network,
// broadcast and gateway addresses are never allocated.
//
// Pure: no I/O, no lock. Addresses are numbers in host byte order.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace skep::net_bridge {

struct Subnet {
  uint32_t first = 0;  // the network's address
  uint32_t prefix = 0;

  uint32_t last() const { return first | (prefix == 32 ? 0 : UINT32_MAX >> prefix); }
  bool contains(uint32_t address) const { return address >= first && address <= last(); }
  bool overlaps(const Subnet& other) const {
    return contains(other.first) || other.contains(first);
  }
  bool operator==(const Subnet&) const = default;
};

std::string to_text(uint32_t address);

// Parses "10.1.0.0/16" and clears the host bits. nullopt unless the prefix is 8 to 30.
std::optional<Subnet> parse_subnet(std::string_view text);
std::string to_text(const Subnet& subnet);

// The MAC for an address, as in Docker: 02:42 and the address's four bytes.
std::string mac_of(uint32_t address);

class AddressPool {
 public:
  AddressPool(Subnet subnet, uint32_t gateway) : subnet_(subnet), gateway_(gateway) {
    last_given_ = subnet.first;
  }

  // Takes the next free address; nullopt if all are taken.
  std::optional<uint32_t> take();
  // Takes this address. Returns false if it is taken, reserved, or outside the subnet.
  bool take(uint32_t address);
  void give_back(uint32_t address) { taken_.erase(address); }

 private:
  bool usable(uint32_t address) const;

  Subnet subnet_;
  uint32_t gateway_;
  uint32_t last_given_;
  std::set<uint32_t> taken_;
};

}  // namespace skep::net_bridge
