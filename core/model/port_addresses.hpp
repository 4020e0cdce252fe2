// Ties a service's host-mode ports to one address of their node, which Docker's API can't express.
//
//   skep.publish.address=127.0.0.1:5432/tcp,10.0.0.5:53/udp
//
// The number is the published one; 0 stands for the ports that their node numbers. An entry that matches
// no host-mode port is an error, so a changed port never opens on all addresses. Pure; any thread.
//
// The rules: docs/networks.md#ports-on-one-address
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/objects.hpp"
#include "core/model/result.hpp"

namespace skep::model {

inline constexpr std::string_view kAddressLabel = "skep.publish.address";

// The ports of host_ports_of(), with their addresses. Errors: invalid.
Result<std::vector<PortConfig>> addressed_host_ports(const ServiceSpec& spec);

}  // namespace skep::model
