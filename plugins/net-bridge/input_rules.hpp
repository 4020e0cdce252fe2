// Works out whether a firewall's input rules admit new flows from other machines to a port.
//
// The answer is only for people: the kernel decides about the packets. A test packet would be exact
// for one client, but can't tell a closed port from one that is open to some, and would fill the
// firewall's log. So the rules are read, and every path through them is followed. A condition that
// isn't understood may or may not hold, so a port is called closed only if no path accepts it.
//
// No I/O. Throws nlohmann's exceptions if a listing isn't what nftables prints.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <functional>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

namespace skep::net_bridge {

struct InputPort {
  std::string protocol;  // "tcp" or "udp"
  int64_t number = 0;
  auto operator<=>(const InputPort&) const = default;
};

// Which clients get through.
enum class Clients : uint8_t {
  none,
  some,    // those that rules admit to every port, by their address or interface
  all,     // any stranger on an uplink
  chosen,  // those that a rule admits to this very port, so the operator has decided
};

// The names of the interfaces that have a default route.
using Uplinks = std::vector<std::string>;

// `listing` is the output of `iptables -S`.
Clients admitted_by_iptables(const std::string& listing, const InputPort& port,
                             const Uplinks& uplinks);

// Returns the array "nftables" of `nft --json list KIND FAMILY TABLE NAME`, for the table in
// question. It is empty if there is no such object.
using NftLookup =
    std::function<const nlohmann::json&(const std::string& kind, const std::string& name)>;

// `chain` is a chain on the input hook.
Clients admitted_by_nftables(const NftLookup& lookup, const std::string& chain,
                             const InputPort& port, const Uplinks& uplinks);

// The command that opens the port in the iptables `program`, or in the ufw or firewalld that has
// written its `listing`.
std::string iptables_opening(const std::string& program, const std::string& listing,
                             const InputPort& port);
// The same for an nftables chain, which is given as "FAMILY TABLE NAME".
std::string nftables_opening(const std::string& chain, const InputPort& port);

}  // namespace skep::net_bridge
