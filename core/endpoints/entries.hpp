// The network state sent to nodes: the single source for overlays, balancers and DNS names.
//
// Entries are grouped into topics. Each network is a topic that holds its services and tasks. The
// directory is a topic too; it lists all networks and nodes. A node subscribes to the directory,
// `ingress`, and the networks of its own tasks, so it never sees other networks' endpoints.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "core/model/objects.hpp"

namespace skep::endpoints {

using Topic = model::NetworkId;
inline constexpr Topic kDirectory{};

// 192.0.2.0/24. While the cluster has no ingress network, nodes are sent a placeholder one with
// this subnet, because drivers require a subnet. No node configures addresses from it.
inline constexpr model::Cidr kUnusedSubnet{{0xc0000200}, 24};

struct NodeEntry {
  model::NodeId id;
  model::Ipv4 address;             // its tunnel endpoint
  model::Ipv4 inner_address = {};  // in encrypted networks; none: it never had a key
  // The node's WireGuard key and the key's generation. They are set only in the list of all nodes
  // and networks (kDirectory), and not in the entries for a single network.
  std::string public_key = {};
  uint64_t key_generation = 0;  // from the cluster's spec; the node makes a new key when it changes
  // Whether the node is up and answers probes through the unencrypted or the encrypted tunnel,
  // respectively. Set only in the list of all networks and nodes (the topic kDirectory).
  bool probed_clear = false;
  bool probed_encrypted = false;
  std::string name = {};  // its host name, if it is probed
  bool operator==(const NodeEntry&) const = default;
};

// A network as it is sent to nodes: a copy of the stored model::Network, in which the fields that
// change over time are cleared.
struct NetworkEntry : model::Network {
  uint16_t tunnel_port = 0;  // UDP
  bool encrypted = false;    // by its own option or the cluster's setting
  // Whether this entry is the placeholder for a removed ingress network, which users never see.
  bool stands_in() const { return spec.driver.empty(); }
  bool operator==(const NetworkEntry&) const = default;
};

struct ServiceEntry {
  model::ServiceId id;
  std::vector<std::string> names;  // its name, then its aliases on this network
  std::string stack;
  model::Ipv4 virtual_ip;                         // none: names resolve to its tasks
  std::vector<model::PortConfig> ports;           // in `ingress` only
  std::vector<std::string> allowed_clients = {};  // of those ports, as CIDRs; empty: everybody
  bool heeds_firewall = false;                    // as in its spec; in `ingress` only
  bool operator==(const ServiceEntry&) const = default;
};

// A task as it is sent to a network's nodes. The entry exists from placement until the task has
// ended and its interfaces are removed. While the task's node is down, the entry is withdrawn,
// unless the service has no backends on live nodes.
struct TaskEntry {
  model::TaskId id;
  model::ServiceId service;  // the service's entry may be gone
  std::string name;          // of its container
  NodeEntry node;
  model::Ipv4 address;  // on this network; in `ingress`, on its node's bridge
  bool serves = false;  // it takes new connections
  // The task has started, but isn't yet known to be listening or healthy. With a health check, that
  // is set only for a service that starts as in Compose (model::kStartupLabel), and never in
  // `ingress`. It gets connections only while no task of its service has `serves` set.
  bool starting = false;
  std::string hostname = {};  // from its spec, expanded; not in `ingress`
  // For a task that predates a service update: the service's DNS names on this network that are in
  // the task's spec but no longer in the current spec.
  std::vector<std::string> former_names = {};
  // Set if an update has changed the service's ports, but this task still runs an older spec: the
  // ports of that spec. `published` is 0 for an automatically chosen port. Ingress network only.
  std::optional<std::vector<model::PortConfig>> own_ports = {};
  // The balancer of the task's node lacks the capability `common_tunnel`. Only nodes whose balancers
  // also lack it send requests to the task. Ingress network only.
  bool private_tunnel = false;
  bool operator==(const TaskEntry&) const = default;
};

using Entry = std::variant<NodeEntry, NetworkEntry, ServiceEntry, TaskEntry>;

// An entry's key is just its id. Ids are random, so entries of different kinds don't collide.
inline model::IdBits key_of(const Entry& entry) {
  return std::visit([](const auto& one) { return one.id.bits; }, entry);
}

// An update to the entries of one topic, which is either one network or the list of all nodes and
// networks. Each entry's key occurs at most once in the update.
struct Change {
  Topic topic;
  bool full = false;  // remove entries not in `upsert`
  std::vector<Entry> upsert;
  std::vector<model::IdBits> remove;
};

}  // namespace skep::endpoints
