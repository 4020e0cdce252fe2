// The client of a network driver: the operations of skep/network.h (see client.hpp), with checks of
// the driver's capabilities.
//
// Endpoint operations are serialized by endpoint id and network operations by network id. A create
// precedes the joins that depend on it, because the caller awaits it first. A RestorePlan lists
// each network before its endpoints.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "clients/network.hpp"

namespace skep::drivers {

// Balancers and firewall rules know a confined endpoint by this start of its MAC address
// (skep/network.h).
inline constexpr const char* kConfinedMacPrefix = "02:43";

// In place of a network's id: the set of nodes and the rules that guard their tunnels.
inline constexpr const char* kNodesSet = "nodes";

class NetworkDriver : public NetworkClient {
 public:
  using NetworkClient::NetworkClient;

  // Whether its networks span the cluster (capability "scope").
  virtual Reply<bool> is_global();
  // These two fail with `unimplemented` if the request needs a capability that the driver lacks.
  Reply<CreatedNetwork> create(CreateNetwork request) override;
  Reply<std::string> join(JoinEndpoint request) override;
  // A driver without encryption has no key, and `encryption_error` says so.
  Reply<NodeKey> key(std::string name) override;

 private:
  Reply<void> need(bool NetworkCapabilities::*capability, const char* feature);
};

}  // namespace skep::drivers
