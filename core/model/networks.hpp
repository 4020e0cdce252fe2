// Validation rules for subnets, ports and attachments that don't depend on cluster state.
//
// validate.hpp applies them to whole specs. As there, errors are `invalid` and start with the field
// name. core/allocator decides whether a subnet or a port is free.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/objects.hpp"
#include "core/model/result.hpp"

namespace skep::model {

inline constexpr uint16_t kManagerPortDefault = 2377;
inline constexpr size_t kPortsMax = 4096;       // per service: its row and spec fit one log entry
inline constexpr size_t kAttachmentsMax = 256;  // per service: each is an interface in every task
inline constexpr size_t kAliasesMax = 256;      // per attachment: each is sent to the nodes
inline constexpr std::string_view kMtuOption = "com.docker.network.driver.mtu";

// Parses an address pool and checks that it can hold subnets with prefix length `subnet_size`.
Result<Cidr> parse_pool(const std::string& text, uint32_t subnet_size);

// Checks the subnet, the IP range, the gateway and the MTU.
Status validate_addressing(const NetworkSpec& spec);
// Checks the number of networks and their aliases.
Status validate_attachments(const std::vector<NetworkAttachment>& networks);
// Checks each port on its own, against the other ports and against the mode.
Status validate_endpoint(const EndpointSpec& endpoint);

// Rejects Docker's node-local network names as a service's network. Errors: unimplemented for
// "host", denied for "bridge" and "none".
Status refuse_local_network(std::string_view name);

// The network that an attachment in a stored spec refers to.
NetworkId network_of(const NetworkAttachment& attachment);
// Whether the task has exactly one address for each network of `spec`.
bool has_addresses_for(const Task& task, const TaskSpec& spec);
// Null if none of `addresses` is on that network.
const NetworkAddress* address_on(const std::vector<NetworkAddress>& addresses, NetworkId network);

}  // namespace skep::model
