// A beacon: the namespace in which probes through one tunnel begin and end (decision 0064).
//
//   kernel's echo, note server (echo.hpp) -- VXLAN with id 0 ~~ (the overlays' UDP socket) ~~ other nodes
//
// No overlay has the id 0, and no container is attached. The VXLAN is made as an overlay's is, so
// its packets take the same way. Inside, a node has the address at which the others know it, and
// every node has static entries. Throws sdk::Failure. Only probe() and set_note() are thread-safe.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "echo.hpp"
#include "links.hpp"
#include "sdk/net/namespace_file.hpp"
#include "settings.hpp"

namespace skep::net_vxlan {

class Beacon {
 public:
  using Nodes = std::map<std::string, sdk::ClusterNode>;

  // The name of its VXLAN and of its namespace's file.
  static std::string name_of(const std::string& id) { return sdk::interface_name("skp", id); }

  // Opens an existing namespace. Destroying the object ends only the notes.
  explicit Beacon(const std::string& path);

  void set_note(const std::string& note) { notes_.set_note(note); }
  // Sets what the kernel should have. `network` is an overlay that would use the same tunnel, and
  // `address` is this node's. Returns whether build() must follow; that costs no look at the nodes.
  bool want(const NetworkSettings& network, const std::string& address);
  // Empty before want().
  const std::optional<NetworkSettings>& network() const { return network_; }
  // Creates or corrects the VXLAN, with its socket in `underlay`, and the entries of `nodes`.
  // Requires: want(), like the next two.
  void build(net::Netlink& underlay, const Nodes& nodes);
  void compare(const Nodes& nodes, net::Drift& drift);
  // Of the nodes with these ids, the addresses inside.
  std::map<std::string, std::string> addresses_of(const Nodes& nodes,
                                                  const std::vector<std::string>& ids) const;
  // Adds or corrects the entries of these nodes. Requires: built().
  void add(const std::vector<sdk::ClusterNode>& nodes);
  bool built() const { return built_; }
  std::vector<sdk::Reached> probe(uint32_t mtu,
                                  const std::map<std::string, std::string>& addresses) const {
    return probe_nodes(file_.descriptor(), mtu, addresses);
  }
  // Frees the VXLAN's id at once.
  void remove_link() { netlink_.remove_link(device_); }

 private:
  sdk::Tunnel tunnel() const;
  net::LinkSpec link_spec() const;
  bool compare_link(net::Drift& drift);
  std::optional<sdk::Peer> peer_of(const sdk::ClusterNode& node) const;

  const std::string device_;
  net::NamespaceFile file_;
  net::Netlink netlink_;
  NoteServer notes_;
  std::optional<NetworkSettings> network_;
  std::string address_;
  bool built_ = false;  // for these two, and without an error
};

}  // namespace skep::net_vxlan
