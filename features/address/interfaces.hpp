// Puts floating addresses on this machine's interfaces, and speaks ARP for them.
//
// Such an address is a /32 whose label ends in ":skep". So the kernel remembers it while skepd is away, never uses it
// as a source, and nothing else is taken for one. No call blocks.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/base/address.hpp"
#include "core/base/result.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::address {

struct Interface {
  int index = 0;
  std::string name;
};

// The floating addresses that the machine has, each with its label.
Result<std::map<model::Ipv4, std::string>> held_addresses();
// The interface for a floating address: the one in whose subnet it is, or else `lo`. Errors: not_found; busy if the
// machine has it as an address of its own.
enum class Place : uint8_t { lan, loopback };
Result<Interface> interface_for(model::Ipv4 ip, Place place);
// Both succeed if that is so already.
Status add_address(const Interface& interface, model::Ipv4 ip);
Status remove_address(const std::string& label, model::Ipv4 ip);

// Sends and hears the ARP packets about one address on one interface.
class Arp {
 public:
  static Result<Arp> open(const Interface& interface, model::Ipv4 ip);

  // Asks who has the address, without changing anybody's cache.
  Status probe() const;
  // Tells the LAN that this machine has it. The epoch goes into the packet's padding, where only other nodes look.
  Status announce(uint64_t epoch) const;

  // What another machine has said as the address's owner.
  struct Claim {
    std::string mac;
    uint64_t epoch = 0;  // 0: it is no node's announcement
  };
  struct Heard {
    std::optional<Claim> claim;  // the one with the highest epoch
    bool is_sought = false;      // a machine has asked the whole LAN who has the address
  };
  // Reads what has arrived.
  Heard heard() const;

 private:
  Arp() = default;
  Status send(model::Ipv4 sender, uint64_t epoch) const;

  Descriptor socket_;
  int index_ = 0;
  model::Ipv4 ip_;
  std::array<uint8_t, 6> mac_{};
};

}  // namespace skep::address
