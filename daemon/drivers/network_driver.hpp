// The client through which skepd calls a network driver (skep/network.h; see also client.hpp). It
// checks requests against the driver's capabilities.
//
// Endpoint operations are serialized by endpoint id and network operations by network id. Nothing
// orders the two, so the caller must await a network's creation before joining it. Likewise, a
// network must be listed before its endpoints when they are restored after a driver restart.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "clients/network.hpp"

namespace skep::drivers {

// The MAC address prefix of a confined endpoint, through which a container may only send replies.
// Balancers and firewall rules match on it (skep/network.h).
inline constexpr const char* kConfinedMacPrefix = "02:43";

// A pseudo network id. It stands for the set of nodes and the firewall rules for their tunnels.
inline constexpr const char* kNodesSet = "nodes";

class NetworkDriver : public NetworkClient {
 public:
  using NetworkClient::NetworkClient;

  // The capabilities that the driver reported at its last probe; absent until it has answered one.
  std::optional<NetworkCapabilities> reported;
  bool is_global() const { return reported && reported->scope == "global"; }
  // The plugin's configured name and id. It is stored with each handle that the driver returns.
  virtual std::string identity() const;
  // Adds the object `id` to `plan`, which tells a restarted driver which objects exist. `maker` is
  // the identity() of the driver that returned `handle`; the handle is left out if that was a
  // different driver. Requires: plan.ids is present.
  void add_to(RestorePlan& plan, const std::string& id, const std::string& handle,
              const std::string& maker) const;

  // These two fail with `unimplemented` if the request needs a capability that the driver lacks.
  Reply<CreatedNetwork> create(CreateNetwork request) override;
  Reply<std::string> join(JoinEndpoint request) override;
  // Returns the node's encryption key. If the driver can't encrypt, `encryption_error` says so.
  Reply<NodeKey> key(std::string name) override;

 private:
  Reply<void> need(bool NetworkCapabilities::*capability, const char* feature);
};

}  // namespace skep::drivers
