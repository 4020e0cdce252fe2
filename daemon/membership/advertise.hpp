// Chooses the address that a node advertises to other nodes.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/model/result.hpp"

namespace skep::membership {

// `asked` is an address, address:port, an interface name, or empty. Empty selects the machine's
// only global address. If there is none or more than one, fails with the message that Docker's
// client recognizes: "could not choose an IP address to advertise ...". Returns the bare address.
Result<std::string> choose_advertise_address(const std::string& asked);

}  // namespace skep::membership
