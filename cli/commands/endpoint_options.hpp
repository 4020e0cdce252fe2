// Parses the options --publish and --network of a service, and their -add and -rm forms. Also
// formats the PORTS column of `service ls`.
//
// The API has only single ports, so ranges are expanded when parsed and collapsed for display.
// Unsupported settings, such as sctp, are sent anyway, and the daemon rejects them.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "cli/commands/spec_lists.hpp"

namespace skep::cli {

// Parses "80", "8080:80/udp", "8000-8002:80-82", "8000-8002:80" or "published=8080,target=80,..."
// as the API's PortConfigs. Errors: invalid.
Result<std::vector<Json>> parse_published_ports(const std::string& text);

// Changes the ports in a service's spec. As in docker, a port is removed by its target, protocol
// and mode: "53/udp" leaves 53/tcp alone. Adding an existing port has no effect.
Status edit_ports(const ListChange& change, Json& spec);

// Formats the ingress ports among `ports` for `service ls`: "*:8000-8002->80-82/tcp, *:53->53/udp".
std::string ingress_ports_text(const Json& ports);

// Parses "NAME" or "name=NAME,alias=A,driver-opt=K=V" as the API's NetworkAttachmentConfig. Errors:
// invalid.
Result<Json> parse_network_attachment(const std::string& text);

// Returns the id of the network that a user named.
using NetworkIdOf = std::function<Result<std::string>(const std::string& reference)>;

// Changes the networks in a service's spec, which holds their ids. Removing and adding a network
// together replaces its aliases. Errors: those of `id_of`; conflict if an added network is already
// attached.
Status edit_networks(const ListChange& change, const NetworkIdOf& id_of, Json& spec);

}  // namespace skep::cli
