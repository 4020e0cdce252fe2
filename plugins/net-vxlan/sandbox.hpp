// One overlay on this node: a network namespace with a bridge, a VXLAN, and a port for each
// endpoint.
//
//   task eth1 -- veth -- bridge -- VXLAN ~~ (UDP socket in the node's namespace) ~~ other nodes
//
// The namespace keeps the node from routing into the overlay, and its firewall out of it. Nothing
// is learned or flooded: every MAC has a static entry, and the VXLAN answers ARP for remote peers.
// The bridge has the gateway's address and the virtual IPs, so the kernel answers ping for them.
// All subnets of a network share the bridge: a task has a direct route to each, and nothing is
// routed.
//
// Throws sdk::Failure. Thread-safe.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <mutex>

#include "claims.hpp"
#include "links.hpp"
#include "sdk/net/namespace_file.hpp"
#include "sdk/net/veth_pairs.hpp"
#include "settings.hpp"

namespace skep::net_vxlan {

class Sandbox {
 public:
  // Creates the namespace at `path` unless it exists.
  static void create(const std::string& path);
  // Removes the namespace and all its links. Succeeds if it is already gone.
  static void remove(const std::string& path);

  // Opens an existing sandbox. Destroying the object changes nothing in the kernel.
  explicit Sandbox(const std::string& path) : file_(path), netlink_(file_.descriptor()) {}

  // Creates or corrects bridge and VXLAN. After one of them was replaced, peers and virtual IPs
  // must come as full sets. The VXLAN's socket is in the namespace of `underlay`.
  void build(net::Netlink& underlay, const NetworkSettings& network);
  // Removes the VXLAN and all ports.
  void remove_links();
  // An endpoint's pair without the task's end.
  static net::VethPair pair_of(const NetworkSettings& network, const std::string& endpoint);
  // Creates or corrects the pair.
  void join(const net::VethPair& pair);
  void leave(const std::string& endpoint);
  // Removes the ports of all other endpoints.
  void keep_only(const std::vector<std::string>& endpoints);
  // Adds to `drift` how the kernel differs in devices, peers, virtual IPs and these pairs.
  void compare(const NetworkSettings& network, const std::vector<net::VethPair>& pairs,
               net::Drift& drift);

  // Both return the generation in force.
  int64_t apply_peers(const NetworkSettings& network, sdk::Apply<sdk::Peer> change);
  int64_t apply_virtual_ips(const sdk::Apply<sdk::VirtualIp>& change);

 private:
  int index_of(const std::string& link);
  void compare_peers(const EntryTables& present, net::Drift& drift) const;
  void compare_virtual_ips(int bridge, net::Drift& drift);

  net::NamespaceFile file_;
  net::Netlink netlink_;
  std::mutex sets_;  // guards the next two
  Claims<sdk::Peer> peers_;
  Claims<sdk::VirtualIp> virtual_ips_;
};

}  // namespace skep::net_vxlan
