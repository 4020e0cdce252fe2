// Carries the ingress tunnel's packets on the overlays' UDP port, to nodes that accept them there.
//
// The two kinds of VXLAN can't share a socket. So a packet for port N + 1 leaves for N with a 1 in
// the last byte of its VXLAN header, and the receiver undoes that just before its sockets. The two
// changes cancel in the UDP checksum. Filters at the usual priorities see only N (decision 0065).
//
// The kernel merges arriving tunnel packets (GRO) only for a port on which a VXLAN listens. The
// port's placeholder (PortHolders) listens while the node has no overlay. Not thread-safe.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>
#include <string>

#include "skep/cpp/network.hpp"

namespace skep::net_vxlan {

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

}  // namespace skep::net_vxlan
