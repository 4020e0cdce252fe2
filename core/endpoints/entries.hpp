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

// 192.0.2.0/24, for the placeholder of a removed ingress network. Drivers expect a subnet, but no
// node configures that of `ingress`.
inline constexpr model::Cidr kUnusedSubnet{{0xc0000200}, 24};

struct NodeEntry {
  model::NodeId id;
  model::Ipv4 address;             // its tunnel endpoint
  model::Ipv4 inner_address = {};  // in encrypted networks; none: it never had a key
  // These two are in the directory only.
  std::string public_key = {};
  uint64_t key_generation = 0;  // from the cluster's spec; the node makes a new key when it changes
  // The node isn't down, and answers probes through that tunnel. In the directory only.
  bool probed_clear = false;
  bool probed_encrypted = false;
  std::string name = {};  // its host name, if it is probed
  bool operator==(const NodeEntry&) const = default;
};

// A network's row, without the members that change.
struct NetworkEntry : model::Network {
  uint16_t tunnel_port = 0;  // UDP
  bool encrypted = false;    // by its own option or the cluster's setting
  // Whether this entry takes the place of a removed ingress network, and is never shown.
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
  bool operator==(const ServiceEntry&) const = default;
};

// A task's entry. It exists from a task's placement until it has ended and its node has removed its
// interfaces. While that node is down, only a service's last backends have an entry.
struct TaskEntry {
  model::TaskId id;
  model::ServiceId service;  // the service's entry may be gone
  std::string name;          // of its container
  NodeEntry node;
  model::Ipv4 address;  // on this network; in `ingress`, on its node's bridge
  bool serves = false;  // it takes new connections
  // The task was started, has no health check, and isn't known to listen yet. It gets connections
  // while no task of its service serves.
  bool starting = false;
  std::string hostname = {};  // from its spec, expanded; not in `ingress`
  // An update has changed the service, and this task is from before it. These are the service's
  // names on this network in the task's spec, if the present spec lacks them.
  std::vector<std::string> former_names = {};
  // The ports in the spec of a task from before an update, if they differ from the service's. In
  // `ingress` only. A port whose number the allocator chose has `published` 0.
  std::optional<std::vector<model::PortConfig>> own_ports = {};
  bool operator==(const TaskEntry&) const = default;
};

using Entry = std::variant<NodeEntry, NetworkEntry, ServiceEntry, TaskEntry>;

// Ids are random, so they are unique across entry kinds too.
inline model::IdBits key_of(const Entry& entry) {
  return std::visit([](const auto& one) { return one.id.bits; }, entry);
}

// A change to one topic. Each key occurs at most once.
struct Change {
  Topic topic;
  bool full = false;  // remove entries not in `upsert`
  std::vector<Entry> upsert;
  std::vector<model::IdBits> remove;
};

}  // namespace skep::endpoints
