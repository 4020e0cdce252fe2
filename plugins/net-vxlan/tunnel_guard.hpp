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
// Nor may a user receive a tunnel's packets. The guard keeps the ports bound (class
// PortReservations), and drops what arrives for a port that it can't bind.
//
// The table exists while this node has a tunnel, or is a member, which means that the set of nodes
// names tunnel ports. After a restart it stays as it is until a full set comes. A member saves it
// as guard.nft, which is loaded after a reboot: by packaging/skep-guard.service, or else by load().
// That copy is stricter, since nothing reserves the ports yet and nodes may have joined. Throws
// sdk::Failure. Not thread-safe.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>
#include <string>

#include "claims.hpp"
#include "sdk/net/drift.hpp"
#include "sdk/net/netlink.hpp"
#include "sdk/net/nftables.hpp"
#include "skep/cpp/network.hpp"

namespace skep::net_vxlan {

// Keeps the tunnels' UDP ports bound while the VXLANs on them come and go.
//
// The kernel closes a port's socket with its last VXLAN, and any user could then bind the port. So
// each port has one more VXLAN, which carries nothing and is never replaced. These placeholders
// live in a namespace of their own, and outlast the process. Not thread-safe.
class PortReservations {
 public:
  // The two kinds of VXLAN, which can't share a socket.
  enum class Kind { overlay, ingress_tunnel };

  // `path` is the namespace's file.
  explicit PortReservations(std::string path) : path_(std::move(path)), node_(net::LinkGroup()) {}

  // Reserves these ports and no others. Returns the ports that it can't bind, each with the reason.
  // Throws sdk::Failure.
  std::map<int64_t, std::string> reserve(const std::map<int64_t, Kind>& ports);
  // An overlay may have any VXLAN id. If the placeholders have `id`, the next reserve() gives them
  // another.
  void avoid(int64_t id) { id_ -= id == id_ ? 1 : 0; }

 private:
  const std::string path_;
  net::Netlink node_;
  int64_t id_ = 0xffffff;
};

// Carries the ingress tunnel's packets on the overlays' UDP port, to nodes that accept them there.
//
// The two kinds of VXLAN can't share a socket. So a packet for port N + 1 leaves for N with a 1 in
// the last byte of its VXLAN header, and the receiver undoes that just before its sockets. The two
// changes cancel in the UDP checksum. Filters at the usual priorities see only N (decision 0065).
//
// The kernel merges arriving tunnel packets (GRO) only for a port on which a VXLAN listens. The
// port's placeholder (PortReservations) listens while the node has no overlay. Not thread-safe.
class SharedPort {
 public:
  // Takes the cluster's nodes, by id.
  void set_nodes(const std::map<std::string, sdk::ClusterNode>& nodes);
  // The overlays' port; 0 if no node shares it.
  int64_t port() const { return port_; }
  // The elements of the set `sharing`, which rules() leaves empty.
  const std::set<std::string>& addresses() const { return addresses_; }
  // The commands that add the rules to `table`, whose chains have been flushed. That table must
  // keep connection tracking away from both ports.
  std::string rules(const std::string& table) const;

 private:
  int64_t port_ = 0;                 // 0: no node shares it
  std::set<std::string> addresses_;  // of the nodes that share the port
};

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
  void reserve_ports();
  void write();
  void write_addresses();
  // The commands that "add" or "delete" the addresses of `these` that `except` lacks.
  std::string element_commands(const std::string& verb, const Addresses& these,
                               const Addresses& except = {}) const;

  const std::string table_;
  const std::string veth_;  // the WireGuard veth: its packets come from a node with a key
  const std::string file_;
  PortReservations holders_;
  SharedPort shared_port_;
  net::Nftables nftables_;
  Claims<sdk::ClusterNode> nodes_;
  std::map<int64_t, PortReservations::Kind> ports_;  // of this node's tunnels
  std::map<int64_t, std::string> unbound_;           // ports that can't be bound, with the reasons
  // The commands that made the table, without addresses and the rules for `unbound_`.
  std::string commands_;
  std::string saved_;  // what this process last wrote to the file
  Contents written_;   // empty before this process has written the table
};

}  // namespace skep::net_vxlan
