// Which networks are encrypted, and which nodes can take part in them
// (docs/internals/networks.md#encryption).
//
// An overlay is encrypted by its own option or by the cluster's setting. Its packets travel between
// the nodes' inner addresses, which exist only inside the encrypted tunnel. All functions are pure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/objects.hpp"

namespace skep::model {

// The UDP port of the encrypted tunnel. Swarm gossips on this port, so firewalls made for Swarm let
// it through.
inline constexpr uint16_t kEncryptionPort = 7946;
// 241.0.0.0/16, for the nodes' addresses inside WireGuard. It is reserved (RFC 1112), so unused.
inline constexpr Cidr kInnerSubnet{{0xf1000000}, 16};

// Whether the network uses the overlay tunnels that skep probes and encrypts. An empty driver name
// counts too: it marks the placeholder for a removed ingress network.
inline bool uses_overlay_tunnels(const NetworkSpec& network) {
  return network.driver == kOverlayDriver || network.driver.empty();
}

// Whether the network has the option "encrypted". As in Docker, any value counts, even "false".
inline bool asks_for_encryption(const NetworkSpec& network) {
  return network.options.contains("encrypted");
}

inline bool is_encrypted(const NetworkSpec& network, const ClusterSpec& cluster) {
  return uses_overlay_tunnels(network) &&
         (asks_for_encryption(network) || cluster.encrypt_networks.value_or(false));
}

// Whether the node can encrypt its traffic: it reports a WireGuard public key, and the leader has
// accepted that key.
inline bool can_encrypt(const Node& node) {
  return !node.public_key.empty() && node.description.public_key == node.public_key;
}

}  // namespace skep::model
