// The WireGuard namespace, whose only way out is a WireGuard device
// (docs/internals/networks.md#encryption). The VXLAN packets of encrypted networks pass through it:
//
//  overlay's VXLAN ~~ socket in this namespace, 241.1.x.y --+
//                                                           +-- WireGuard ~~ UDP 7946
//  ingress tunnel ~~ socket in the node, 241.0.x.y -- veth -+
//
// If the device, a key or a route is lost, traffic stops and never leaves unencrypted. Every node
// with a key is a WireGuard peer. After a driver restart the peers are left alone until the list of
// nodes arrives, and only peers that differ are ever changed, so no packet is lost.
//
// The kernel's WireGuard is used, unless the node has a tun device named skepwg* that wireguard-go
// serves. That device is moved into the namespace, and back by remove(). The veth is in
// wireguard_veth.hpp. Throws sdk::Failure. Not thread-safe.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "settings.hpp"
#include "wireguard.hpp"
#include "wireguard_veth.hpp"

namespace skep::net_vxlan {

class WireguardNamespace {
 public:
  // `owner` goes into the veth's name, so each instance of this driver has its own veth.
  WireguardNamespace(const sdk::Place& place, net::LinkGroup owner);

  // Returns this node's WireGuard public key. First generates a new key pair, unless the stored one
  // was made for the same `name` (the operation `key` in skep/network.h).
  sdk::NodeKey key(const std::string& name);
  // Updates WireGuard's peers from the full list of the cluster's nodes, keyed by id.
  void set_nodes(const std::map<std::string, sdk::ClusterNode>& nodes);

  // Creates or repairs the kernel objects that this encrypted network needs. `underlay_mtu` is in
  // bytes. Throws UNAVAILABLE, with the reason, if the node can't encrypt.
  void build(const NetworkSettings& network, uint32_t underlay_mtu);
  // Adds to `drift` how the kernel differs from what build() set up for this network.
  void compare(const NetworkSettings& network, net::Drift& drift);

  // The path at which the namespace is mounted.
  const std::string& path() const { return path_; }
  // Whether there may be something for remove() to delete: the namespace exists, or was built.
  bool exists() const;
  // remove_veth() removes only the veth, remove() the namespace too. Either may be gone already.
  void remove_veth() { veth_.remove(); }
  void remove();

 private:
  // A callback for each drift that is found. It gets a description, and a function that repairs it.
  using Found = std::function<void(const std::string&, const std::function<void()>&)>;

  std::string encryption_error();
  net::LinkSpec device_spec(const std::string& name) const;
  void compare_own(WireGuard& device, const WireGuardSettings& present, const Found& found);
  void compare_peers(WireGuard& device, const WireGuardSettings& present, const Found& found);
  void update_device();

  const std::string path_;
  const std::filesystem::path key_file_;
  net::Netlink node_;
  WireguardVeth veth_;
  const bool loadable_ = WireGuard::can_be_loaded();
  std::optional<bool> in_kernel_;  // whether the kernel has WireGuard; empty: not asked yet
  std::optional<KeyPair> key_;
  std::optional<sdk::Encryption> built_;  // the settings of this process's last build()
  uint32_t mtu_ = 0;                      // of the device
  std::optional<std::map<KeyBytes, sdk::ClusterNode>> nodes_;
  bool behind_nat_ = false;            // whether this node is behind NAT
  std::map<KeyBytes, uint32_t> told_;  // each peer's endpoint, as skepd last gave it
};

}  // namespace skep::net_vxlan
