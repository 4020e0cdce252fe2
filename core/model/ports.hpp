// The ports that nodes publish for services and containers, as plain values.
// core/rules/networks.hpp validates them, and core/allocator/ports.hpp chooses their numbers.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/address.hpp"

namespace skep::model {

enum class PortProtocol : uint8_t { tcp, udp };

// A port on the nodes. TCP and UDP ports with the same number are distinct.
struct Port {
  uint16_t number = 0;
  PortProtocol protocol = PortProtocol::tcp;
  auto operator<=>(const Port&) const = default;
};

enum class PublishMode : uint8_t {
  ingress,  // on every node, for all tasks of the service
  host,     // on the node of each task, for that task alone
};

// A port that nodes publish for a service.
struct PortConfig {
  std::string name;
  PortProtocol protocol = PortProtocol::tcp;
  uint16_t target = 0;     // in the container
  uint16_t published = 0;  // on the nodes; 0 in a spec: the allocator or the task's node chooses
  PublishMode mode = PublishMode::ingress;
  Ipv4 address = {};  // host mode only: the node's address to listen on; none: all
  // If not 0, nodes relay the IPv6 clients of the service's TCP port with this number to this port
  // instead. They first send the client's address by the PROXY protocol, with `relay_key` as proof that
  // a node says so. Only skep's own services have such a port, and the API shows neither field.
  uint16_t relay_for = 0;
  std::string relay_key = {};
  auto operator<=>(const PortConfig&) const = default;

  Port on_node() const { return {published, protocol}; }
};

// "tcp" or "udp".
std::string_view protocol_name(PortProtocol protocol);
// Formats a port, such as "8080/tcp".
std::string port_text(Port port);

}  // namespace skep::model
