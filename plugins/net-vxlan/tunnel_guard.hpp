// The nftables table that opens the tunnels' UDP ports to the cluster's nodes only.
//
// A packet into a tunnel reaches any container, so it must come from a node's address and not from
// a container's bridge, where its source could be forged or masqueraded to a node's address. Tunnel packets skip
// connection tracking. No other packet between nodes may come from a tunnel's port, because its reply
// would go into the tunnel: masquerading keeps the source port that a container chose. The receiver
// checks that too, and refuses IP options and very short first fragments, since a packet can change
// after its sender's rules (sdk/net/port_filter.cpp).
//
// No user of the node but root may send to a tunnel's port. A tunnel's own packet still belongs to the
// socket that sent the frame inside, so the owner can't tell them apart. But only a packet that has
// passed a device has a link header (@ll).
//
// The table exists while this node has a tunnel, or is a member: the nodes name tunnels. After a
// restart it stays as it is until a full set comes. Throws sdk::Failure. Not thread-safe.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "claims.hpp"
#include "sdk/net/drift.hpp"
#include "sdk/net/nftables.hpp"
#include "shared_port.hpp"

namespace skep::net_vxlan {

class TunnelGuard {
 public:
  // `owner` distinguishes the tables of several plugins of this driver.
  explicit TunnelGuard(net::LinkGroup owner);

  // Call it before a tunnel listens on `port`.
  void protect(int64_t port);
  // Call it for a restored fabric, which listens on `port`. A table from before 0.8 then takes its packets
  // on the shared port too: other nodes may learn of the upgrade before this one gets its set of nodes.
  void upgrade(int64_t port);
  // Returns the generation in force.
  int64_t apply(const sdk::Apply<sdk::NamedAddress>& nodes);
  const Claims<sdk::NamedAddress>& nodes() const { return nodes_; }
  // Call it when this node has no tunnel. Removes the table unless the node is a member.
  void remove_unless_member();
  // Reports drift if the table changed since it was written. protect() and apply() repair it.
  void compare(net::Drift& drift);

 private:
  std::string listing() { return nftables_.list("table " + table_); }
  bool exists() { return !listing().empty(); }
  std::set<int64_t> cluster_ports() const;
  void write();
  std::string node_commands() const;

  const std::string table_;
  const std::string door_;  // what comes through that link is from a node with a key
  SharedPort shared_port_;
  net::Nftables nftables_;
  Claims<sdk::NamedAddress> nodes_;
  std::set<int64_t> ports_;  // of this node's tunnels
  std::string written_;      // as the kernel listed it; empty before this process has written it
};

}  // namespace skep::net_vxlan
