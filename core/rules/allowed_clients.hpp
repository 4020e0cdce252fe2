// The label that limits who may reach the published ports of a service or a standalone container.
//
//   skep.publish.allow=192.0.2.0/24,198.51.100.7,2001:db8::/32
//
// Without the label every client may connect, and the list is empty. With it only the listed
// clients may, so a list of IPv4 ranges admits no IPv6 client. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::model {

// Service label: The addresses and ranges of the clients that may reach the published ports.
// Without the label, every client may. It works on a standalone container too.
// Example: skep.publish.allow=192.0.2.0/24,198.51.100.7
inline constexpr std::string_view kAllowLabel = "skep.publish.allow";

// Parses up to 256 addresses and ranges, with commas between them, into sorted ranges
// ("ADDRESS/PREFIX"). Errors: invalid, with a message that lacks its subject: "has 'x'; ...".
Result<std::vector<std::string>> parse_client_ranges(std::string_view list);

// Parses the label skep.publish.allow into sorted address ranges ("ADDRESS/PREFIX"). Returns an
// empty list if the label is absent, and an `invalid` error if it is malformed.
Result<std::vector<std::string>> allowed_clients(const Labels& labels);

// Validates the label skep.publish.allow, if present. Rejects it for a task on the host network,
// where no balancer could enforce it.
Status validate_allowed_clients(const Labels& labels, const TaskSpec& task);

// Like allowed_clients(), for labels that were validated. If they are invalid all the same, no
// client is allowed.
std::vector<std::string> stored_allowed_clients(const Labels& labels);

// Whether `allowed`, a result of allowed_clients(), admits the client. An empty list admits all.
bool is_allowed(const std::vector<std::string>& allowed, Ipv4 client);

// Whether a port is meant for the node's own programs, and so is of use although the firewall closes
// it: `allowed` lists localhost, or the port's only `address` is on loopback.
inline bool is_for_own_node(const std::vector<std::string>& allowed, Ipv4 address) {
  return address.bits >> 24 == 127 || (!allowed.empty() && is_allowed(allowed, {0x7f000001}));
}

// 127.0.0.6: the source address of the relay that forwards IPv6 clients to a published IPv4 port.
inline constexpr Ipv4 kRelaySource{0x7f000006};

// The IPv4 ranges of `allowed`, for a balancer, which knows only IPv4. IPv6 clients reach it
// through a relay, so the relay's address (kRelaySource) is added if any of them is allowed. The
// result is empty only if `allowed` is.
std::vector<std::string> allowed_ipv4(const std::vector<std::string>& allowed);
// The ranges of `allowed` that the relay for IPv6 clients admits; an empty result admits nobody.
// Includes ::1 if 127.0.0.1 is allowed, because `localhost` means both addresses.
std::vector<std::string> allowed_ipv6(const std::vector<std::string>& allowed);

}  // namespace skep::model
