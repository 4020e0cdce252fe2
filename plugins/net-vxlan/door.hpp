// The door: the veth by which an encrypted fabric's packets pass between the node and the vault.
//
// The fabric's socket stays in the node's namespace, because a balancer may rewrite the outer header
// there. So rules must do what the namespace does for overlays: the fabric's UDP port takes packets
// from the door only, and sends to the door only. Nothing else passes the door, and nothing that
// comes through it reaches an overlay's socket.
//
// `nft flush ruleset` must not let clear packets pass, so two more things are outside nftables. A
// filter on the fabric's device drops what the rules haven't marked, and routing rules refuse the
// fabric's port any route but the door's. Throws sdk::Failure. Not thread-safe.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "sdk/net/drift.hpp"
#include "settings.hpp"

namespace skep::net_vxlan {

class Door {
 public:
  // The name of the node's end.
  static std::string name_of(net::LinkGroup owner);

  // For the ingress of the fabric's device: passes only what came through the door.
  static net::FrameFilter fabric_filter();

  // `vault` is the path of that namespace, which must exist for build() and compare().
  Door(net::LinkGroup owner, std::string vault);

  // Creates or corrects rules and links for this encrypted ingress network. `mtu` is in bytes.
  void build(const NetworkSettings& ingress, uint32_t mtu);
  void compare(const NetworkSettings& ingress, uint32_t mtu, net::Drift& drift);
  // Succeeds if it is already gone. Call it when the fabric is gone, or clear.
  void remove();

 private:
  // Replaces the table in the calling thread's namespace. Returns it as the kernel lists it.
  std::string write_rules(const char* chains, int64_t port) const;
  net::LinkSpec near_spec(const NetworkSettings& ingress, uint32_t mtu) const;

  const std::string name_;
  const std::string table_;  // in both namespaces
  const std::string vault_;
  net::Netlink node_;
  // The tables as the kernel listed them; empty before this process has written them.
  std::string written_in_node_;
  std::string written_in_vault_;
};

}  // namespace skep::net_vxlan
