// The nftables table that opens the tunnels' UDP ports to the cluster's nodes only.
//
// A packet into a tunnel reaches any container, so it must come from a node's address and not from
// a container's bridge, where its source could be forged or masqueraded to a node's address. Tunnel
// packets skip connection tracking. No other packet between nodes may come from a tunnel's port,
// because its reply would go into the tunnel: masquerading keeps the source port that a container
// chose. The receiver checks that too, and refuses IP options and very short first fragments, since
// a packet can change after its sender's rules (sdk/net/port_filter.cpp).
//
// No user of the node but root may send to a tunnel's port. A tunnel's own packet still belongs to
// the socket that sent the frame inside, so the socket's owner doesn't tell it from a user's
// packet. But only a packet that has passed a device has a link header (@ll).
//
// Nor may a user receive a tunnel's packets. The guard keeps the ports bound (port_holders.hpp),
// and drops what arrives for a port that it can't bind.
//
// The table exists while this node has a tunnel, or is a member, which means that the set of nodes
// names tunnel ports. After a restart it stays as it is until a full set comes. A member saves it
// as guard.nft, which is loaded after a reboot: by packaging/skep-guard.service, or else by load().
// That copy is stricter, since nothing reserves the ports yet and nodes may have joined. Throws
// sdk::Failure. Not thread-safe.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "claims.hpp"
#include "port_holders.hpp"
#include "sdk/net/drift.hpp"
#include "sdk/net/nftables.hpp"
#include "shared_port.hpp"

namespace skep::net_vxlan {

class TunnelGuard {
 public:
  // `owner` distinguishes the tables of several plugins of this driver.
  TunnelGuard(const sdk::Place& place, net::LinkGroup owner);

  // Loads the saved table, unless the kernel has one. The saved table drops all arriving tunnel
  // packets. `Ports::bound` lifts that: it says that the tunnels of an earlier process still have
  // the ports.
  enum class Ports { unbound, bound };
  void load(Ports ports);
  // Saves the table if there are other nodes, and else removes the file. Call it after apply().
  void save();

  // Guards the tunnel's port. Call it before a VXLAN of this tunnel is made.
  void protect(const sdk::Tunnel& tunnel);
  // Tries again to bind the ports that were in use. Throws UNAVAILABLE, with the reason, if a port
  // is still unbound.
  void require_ports();
  // Returns the generation in force.
  int64_t apply(const sdk::Apply<sdk::ClusterNode>& nodes);
  const Claims<sdk::ClusterNode>& nodes() const { return nodes_; }
  // Call it when this node has no tunnel. Removes the table unless the node is a member.
  void remove_unless_member();
  // Reports drift if the table changed since it was written. protect() and apply() repair it.
  void compare(net::Drift& drift);

 private:
  using Addresses = std::map<std::string, std::set<std::string>>;  // by the name of their set
  struct Contents {
    std::string rules;  // empty: there is no table
    Addresses addresses;
    bool operator==(const Contents&) const = default;
  };

  Contents contents();
  Addresses wanted_addresses() const;
  std::string listing() { return nftables_.list("table " + table_); }
  bool exists() { return !listing().empty(); }
  std::set<int64_t> cluster_ports() const;
  void hold_ports();
  void write();
  void write_addresses();
  // The commands that "add" or "delete" the addresses of `these` that `except` lacks.
  std::string element_commands(const std::string& verb, const Addresses& these,
                               const Addresses& except = {}) const;

  const std::string table_;
  const std::string door_;  // the WireGuard veth: its packets come from a node with a key
  const std::string file_;
  PortHolders holders_;
  SharedPort shared_port_;
  net::Nftables nftables_;
  Claims<sdk::ClusterNode> nodes_;
  std::map<int64_t, PortHolders::Kind> ports_;  // of this node's tunnels
  std::map<int64_t, std::string> unbound_;      // ports that can't be bound, with the reasons
  // The commands that made the table, without addresses and the rules for `unbound_`.
  std::string commands_;
  std::string saved_;  // what this process last wrote to the file
  Contents written_;   // empty before this process has written the table
};

}  // namespace skep::net_vxlan
