// The tunnel guard: an nftables table that opens the VXLAN UDP ports to the cluster's nodes only.
//
// A VXLAN packet can reach any container, so it must come from a node's address and not from a
// container's bridge, where its source could be forged or masqueraded to a node's address. VXLAN
// packets skip conntrack. No other packet between nodes may have a VXLAN port as its source, since
// the reply would enter the VXLAN, and masquerading keeps the source port that a container chose.
// The receiver checks that too, and refuses IP options and very short first fragments, since a
// packet can change after passing the sender's rules (sdk/net/port_filter.cpp).
//
// Among the node's users, only root may send to a VXLAN port. The socket's uid can't tell a user's
// packet from a real VXLAN packet, which still belongs to the socket that sent the inner frame. So
// the rules look for a link-layer header (@ll), which only a packet that has passed a device has.
//
// Nor may a user receive VXLAN packets. The guard keeps the ports bound (class PortReservations),
// and drops what arrives for a port that it can't bind.
//
// The table exists while this node has a VXLAN, or is in a cluster whose list of nodes names VXLAN
// ports. After a driver restart it stays unchanged until a full list arrives. In a cluster it is
// saved as guard.nft, which packaging/skep-guard.service or else load() loads after a reboot. That
// copy is stricter, since nothing reserves the ports yet and nodes may have joined. Throws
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
  // The two kinds of VXLAN device. Devices of different kinds can't share a UDP socket.
  enum class Kind { overlay, ingress_tunnel };

  // `path` is where the network namespace of the placeholder VXLANs is mounted.
  explicit PortReservations(std::string path) : path_(std::move(path)), node_(net::LinkGroup()) {}

  // Reserves these ports and no others. Returns the ports that it can't bind, each with the reason.
  // Throws sdk::Failure.
  std::map<int64_t, std::string> reserve(const std::map<int64_t, Kind>& ports);
  // Call before an overlay uses the VXLAN id `id`. UDP ports are reserved by dummy VXLAN devices;
  // if those have the same id, the next reserve() gives them a different one.
  void avoid(int64_t id) { id_ -= id == id_ ? 1 : 0; }

 private:
  const std::string path_;
  net::Netlink node_;
  int64_t id_ = 0xffffff;
};

// Carries the ingress tunnel's packets on the overlays' UDP port, to nodes that accept them there.
//
// Overlays (port N) and the ingress tunnel (N + 1) can't share a socket. So a packet for N + 1 is
// sent to N with a 1 in the last byte of its VXLAN header, and the receiver undoes that just before
// delivery. The two changes cancel in the UDP checksum. Firewalls at the usual priorities see only
// N (docs/internals/networks.md#tunnels).
//
// The kernel merges arriving VXLAN packets (GRO) only for a port on which a VXLAN listens. A
// placeholder VXLAN (PortReservations) listens while the node has no overlay. Not thread-safe.
class SharedPort {
 public:
  // Computes port() and addresses() from the cluster's nodes, which are keyed by id.
  void set_nodes(const std::map<std::string, sdk::ClusterNode>& nodes);
  // The UDP port that the ingress network's traffic shares with the overlays. Returns 0 if no node
  // accepts ingress traffic on the overlays' port.
  int64_t port() const { return port_; }
  // The addresses of the nodes that accept the ingress tunnel's packets on the overlays' UDP port.
  // The caller adds them to the nftables set `sharing`, which rules() uses.
  const std::set<std::string>& addresses() const { return addresses_; }
  // Returns nftables commands that add rules to `table`. The rules move the ingress tunnel's
  // packets to the overlays' UDP port when they leave, and back when they arrive. Requires: the
  // table's chains have been flushed, and it exempts both UDP ports from conntrack.
  std::string rules(const std::string& table) const;

 private:
  int64_t port_ = 0;                 // 0: no node shares it
  std::set<std::string> addresses_;  // of the nodes that share the port
};

class TunnelGuard {
 public:
  // `owner` goes into the nftables table's name, so each instance of this driver has its own table.
  TunnelGuard(const sdk::Place& place, net::LinkGroup owner);

  // load() installs the nftables table that save() wrote, unless the kernel already has it. With
  // Ports::unbound, the table drops all arriving VXLAN packets, because after a reboot any local
  // user could bind the tunnels' UDP ports. Pass Ports::bound to omit that rule if our devices
  // still hold the ports.
  enum class Ports { unbound, bound };
  void load(Ports ports);
  // Saves the nftables table to a file, for load() after a restart. If the cluster has no other
  // nodes, removes that file instead. Call it after apply().
  void save();

  // Restricts the tunnel's UDP port to the cluster's nodes. Call it before creating a VXLAN on it.
  void protect(const sdk::Tunnel& tunnel);
  // Tries again to reserve the tunnels' UDP ports that couldn't be bound earlier because they were
  // in use. Throws UNAVAILABLE, with the reason, if a port still can't be bound.
  void require_ports();
  // Updates the set of nodes from which VXLAN packets are accepted. Returns the set's version
  // number (generation) after the update.
  int64_t apply(const sdk::Apply<sdk::ClusterNode>& nodes);
  const Claims<sdk::ClusterNode>& nodes() const { return nodes_; }
  // Removes the nftables table that guards the VXLAN ports, unless this node is still in a cluster,
  // that is, the list of nodes from apply() still has VXLAN ports. Requires: no VXLAN device is
  // left.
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
  // Returns nftables commands for the addresses that are in `these` but not in `except`. `verb` is
  // "add" or "delete".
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
  // The nftables commands that built the table. They include neither the nodes' addresses nor the
  // rules that close the ports in `unbound_`.
  std::string commands_;
  std::string saved_;  // what this process last wrote to the file
  Contents written_;   // empty before this process has written the table
};

}  // namespace skep::net_vxlan
