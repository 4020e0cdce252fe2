// Chooses the addresses that a node advertises, and updates them when they change, as with DHCP.
//
// Only an interface's primary address is updated. A secondary address may move between machines,
// and behind one-to-one NAT the advertised address is on no interface at all.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <string>

#include "core/base/result.hpp"
#include "daemon/membership/address_book.hpp"

namespace skep::membership {

// Chooses the IP address that this node advertises to others, and returns it without a port.
// `asked` is an address, address:port, an interface name, or empty. Empty selects the machine's
// only global address. If there is none or more than one, fails with the message that Docker's
// client recognizes: "could not choose an IP address to advertise ...".
Result<std::string> choose_advertise_address(const std::string& asked);

// Chooses the address at which this node receives overlay traffic. `asked` is an IPv4 address, an
// interface name, or empty. If it is empty, returns the host part of `advertised`, or "" if other
// machines can't send to that host. Errors: invalid.
Result<std::string> choose_data_path_address(const std::string& asked,
                                             const std::string& advertised);

// Records in `file.interfaces` which interface has each of the node's addresses. Blocks for
// milliseconds. Errors: internal.
Status note_interfaces(MembershipFile& file);

// Finds a replacement for an `address` that the machine has lost: the first address that
// `interface` has now. Empty if `address` isn't lost or the interface has none. Doesn't block.
std::string successor_of(const std::string& address, const std::string& interface);

// Calls `successor(address, interface)` for each entry of `file.interfaces`. A non-empty result
// replaces that address in `file`. Returns whether any address was replaced.
bool follow_interfaces(
    MembershipFile& file,
    const std::function<std::string(const std::string&, const std::string&)>& successor);

}  // namespace skep::membership
