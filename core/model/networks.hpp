// The rules for subnets, ports and attachments that need no look at the cluster.
//
// validate.hpp applies them to whole specs; as there, a refusal is `invalid` and begins with the
// field. Whether a subnet or a port is free is decided by core/allocator.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/objects.hpp"
#include "core/model/result.hpp"

namespace skep::model {

inline constexpr uint16_t kManagerPortDefault = 2377;
inline constexpr size_t kPortsMax = 4096;       // of a service: its row and spec fit one log entry
inline constexpr size_t kAttachmentsMax = 256;  // of a service: each is an interface of every task
inline constexpr size_t kAliasesMax = 256;      // of an attachment: each is sent to the nodes
inline constexpr std::string_view kMtuOption = "com.docker.network.driver.mtu";

// An address pool that subnets of `subnet_size` bits can be cut from.
Result<Cidr> parse_pool(const std::string& text, uint32_t subnet_size);

// The subnet, the IP range, the gateway and the MTU.
Status validate_addressing(const NetworkSpec& spec);
// The number of networks, and their aliases.
Status validate_attachments(const std::vector<NetworkAttachment>& networks);
// The ports, each by itself and against the others and the mode.
Status validate_endpoint(const EndpointSpec& endpoint);

// Refuses the names of Docker's node-local networks where a service's network is meant. Errors:
// unimplemented for "host", denied for "bridge" and "none".
Status refuse_local_network(std::string_view name);

// The network that an attachment of a stored spec names.
NetworkId network_of(const NetworkAttachment& attachment);
// Whether the task has exactly one address for each network of `spec`.
bool has_addresses_for(const Task& task, const TaskSpec& spec);
// Null if none of `addresses` is on that network.
const NetworkAddress* address_on(const std::vector<NetworkAddress>& addresses, NetworkId network);

}  // namespace skep::model
