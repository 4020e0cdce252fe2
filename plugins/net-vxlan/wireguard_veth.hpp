// The WireGuard veth: packets of an encrypted ingress tunnel pass through it between the node and
// the WireGuard namespace.
//
// The ingress tunnel's socket stays in the node's namespace, because a balancer may rewrite the
// outer header there. So rules must do what the WireGuard namespace does for overlays: the ingress
// tunnel's UDP port takes packets from this veth only, and sends to it only. Nothing else passes
// the veth, and nothing that comes through it reaches an overlay's socket.
//
// `nft flush ruleset` must not let clear packets pass, so two more things are outside nftables. A
// filter on the ingress tunnel's device drops what the rules haven't marked, and routing rules
// refuse the ingress tunnel's port any route but this veth's. Throws sdk::Failure. Not thread-safe.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "sdk/net/drift.hpp"
#include "settings.hpp"

namespace skep::net_vxlan {

class WireguardVeth {
 public:
  // The name of the veth's end in the node's namespace.
  static std::string name_of(net::LinkGroup owner);

  // A filter for packets that arrive on the ingress tunnel's device. It passes only what came
  // through the WireGuard veth.
  static net::FrameFilter ingress_tunnel_filter();

  // `wireguard_namespace` is the path of the WireGuard namespace, which must exist for build() and
  // compare().
  WireguardVeth(net::LinkGroup owner, std::string wireguard_namespace);

  // Creates or corrects rules and links for this encrypted ingress network. `mtu` is in bytes.
  void build(const NetworkSettings& ingress, uint32_t mtu);
  void compare(const NetworkSettings& ingress, uint32_t mtu, net::Drift& drift);
  // Succeeds if the veth is already gone. Call it when the ingress tunnel is gone or no longer
  // encrypted.
  void remove();

 private:
  // Replaces the table in the calling thread's namespace. Returns it as the kernel lists it.
  std::string write_rules(const char* chains, int64_t port) const;
  net::LinkSpec near_spec(const NetworkSettings& ingress, uint32_t mtu) const;

  const std::string name_;
  const std::string table_;  // in both namespaces
  const std::string wireguard_namespace_;
  net::Netlink node_;
  // The tables as the kernel listed them; empty before this process has written them.
  std::string written_in_node_;
  std::string written_in_wireguard_namespace_;
};

}  // namespace skep::net_vxlan
