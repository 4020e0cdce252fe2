// The probe namespace, from which a node tests its VXLAN path to other nodes
// (docs/internals/networks.md#probes).
//
//  ICMP and UDP probes (echo.hpp) -- VXLAN with id 0 ~~ overlays' UDP socket ~~ other nodes
//
// No overlay has the VXLAN id 0, and no container is attached. The VXLAN is set up like an
// overlay's, so its packets take the same path. Its IP address is the one by which other nodes know
// this node, and it has static ARP and forwarding entries for every node. Throws sdk::Failure. Only
// probe() and set_note() are thread-safe.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "echo.hpp"
#include "links.hpp"
#include "sdk/net/namespace_file.hpp"
#include "settings.hpp"

namespace skep::net_vxlan {

class ProbeNamespace {
 public:
  using Nodes = std::map<std::string, sdk::ClusterNode>;

  // Returns the file name of the namespace from which the path of network `id` to other nodes is
  // tested. The VXLAN device in that namespace has the same name.
  static std::string name_of(const std::string& id) { return sdk::interface_name("skp", id); }

  // Opens the existing network namespace at `path`, and listens there for other nodes' UDP probes.
  // The destructor stops listening, but leaves the namespace and its device in place.
  explicit ProbeNamespace(const std::string& path);

  void set_note(const std::string& note) { notes_.set_note(note); }
  // Records the settings for build(): test packets are to take the same path as the overlay
  // `network`, with this node's `address` as their source. Returns true if the VXLAN device doesn't
  // match yet, so that build() is needed. The device's static ARP and forwarding entries for other
  // nodes aren't checked.
  bool want(const NetworkSettings& network, const std::string& address);
  // The settings from the last want(); empty before the first.
  const std::optional<NetworkSettings>& network() const { return network_; }
  // Creates or corrects the VXLAN device and its static entries for `nodes`. The device's UDP
  // socket is in the namespace of `underlay`. Call want() to supply the network's settings before
  // build(), compare() or addresses_of().
  void build(net::Netlink& underlay, const Nodes& nodes);
  void compare(const Nodes& nodes, net::Drift& drift);
  // Maps each node id in `ids` to the address to which test packets for that node are sent. Leaves
  // out unknown nodes and this node.
  std::map<std::string, std::string> addresses_of(const Nodes& nodes,
                                                  const std::vector<std::string>& ids) const;
  // Adds or corrects the static ARP and forwarding entries for these nodes. Requires: built().
  void add(const std::vector<sdk::ClusterNode>& nodes);
  bool built() const { return built_; }
  std::vector<sdk::Reached> probe(uint32_t mtu,
                                  const std::map<std::string, std::string>& addresses) const {
    return probe_nodes(file_.descriptor(), mtu, addresses);
  }
  // Removes the VXLAN device, which frees its VXLAN id at once.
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
  bool built_ = false;  // build() has succeeded for network_ and address_
};

}  // namespace skep::net_vxlan
