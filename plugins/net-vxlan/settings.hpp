// Validated network and endpoint settings, and the handles that restore them.
//
// Every function throws an sdk::Failure that names the invalid field.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "skep/cpp/network.hpp"

namespace skep::net_vxlan {

// Outer IPv4, UDP and VXLAN headers, and the inner Ethernet header.
inline constexpr uint32_t kTunnelOverheadBytes = 50;
// WireGuard's headers, with room for its padding or for IPv6.
inline constexpr uint32_t kEncryptionOverheadBytes = 80;

struct SubnetSettings {
  sdk::Ipv4Subnet subnet;
  uint32_t gateway = 0;
};

struct NetworkSettings {
  std::string id;
  sdk::Ipv4Subnet subnet;
  uint32_t gateway = 0;
  sdk::Tunnel tunnel;
  uint32_t mtu = 0;  // 0 in a request: what the node's link allows
  std::vector<SubnetSettings> more_subnets = {};
  std::optional<sdk::Encryption> encryption = std::nullopt;

  // All subnets, the first one included.
  std::vector<SubnetSettings> subnets() const;
  // The subnet that contains the host `address`, whose prefix is optional. Errors: INVALID.
  SubnetSettings subnet_with(const std::string& address) const;
  bool is_ingress() const { return tunnel.id == 0; }
  // The tunnel of the network's VXLAN. With encryption it ends at an inner address, not at the
  // node's own.
  sdk::Tunnel device_tunnel() const;
  // The name of the network's VXLAN.
  std::string device() const { return sdk::interface_name("skx", id); }
};

NetworkSettings network_settings(const sdk::CreateNetwork& request);
// Validates an endpoint's request, and fills in the default MAC.
sdk::ListedEndpoint endpoint_settings(const NetworkSettings& network,
                                      const sdk::CreateEndpoint& request);

sdk::json handle_of(const NetworkSettings& network);
sdk::json handle_of(const sdk::ListedEndpoint& endpoint);
// Throws PRECONDITION for a handle of another version.
bool is_endpoint_handle(const sdk::json& handle);
NetworkSettings network_of_handle(const sdk::RestoreNetworkObject& object);
sdk::CreateEndpoint endpoint_of_handle(const sdk::RestoreNetworkObject& object);

// The address in 241.1.0.0/16 at which a node's encrypted overlays end, given its inner address
// (wireguard_namespace.hpp).
std::string wireguard_address(const std::string& inner);

// "02:42:" and the address's four bytes.
std::string mac_of(uint32_t address);
// Normalizes a MAC to the kernel's format. INVALID unless it is a unicast MAC.
std::string checked_mac(const std::string& text);

}  // namespace skep::net_vxlan
