// Converts the managers' entries for networks, services and tasks into requests for the overlay
// driver, the balancer and the DNS resolver. Pure. A result of nullopt means there is nothing to
// send.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <set>
#include <vector>

#include "core/endpoints/subsets.hpp"
#include "daemon/dns/resolver.hpp"
#include "daemon/drivers/balancer_driver.hpp"
#include "daemon/drivers/network_driver.hpp"
#include "daemon/ports/reservations.hpp"

namespace skep::agent {

// Builds the overlay driver's request to create `network`. `local` is this node's address.
drivers::CreateNetwork network_request(const endpoints::NetworkEntry& network, model::Ipv4 local);

// Whether a network's packets go through WireGuard. If so, nodes are reached at their addresses
// inside WireGuard, and the tasks of a node that has no such address are left out.
enum class Way : uint8_t { clear, encrypted };

// The overlay driver's entry for a task on another node. Nullopt for a task on the node `self`.
std::optional<drivers::Peer> peer_of(const endpoints::TaskEntry& task, model::NodeId self, Way way);

std::optional<drivers::VirtualIp> virtual_ip_of(const endpoints::ServiceEntry& service);

// Returns the service's published ports, plus ports that an update has removed but that the
// service's old tasks still serve. A removed port is left out once another service publishes it.
std::vector<model::PortConfig> published_ports(const endpoints::ServiceEntry& service,
                                               const endpoints::Table& table);

// The published ports of all services, each with the IPv6 client ranges that it allows.
ports::WantedPorts wanted_ports(const endpoints::Table& table);

// Which tasks a balancer can reach: its own node's, and those whose TaskEntry::private_tunnel is the same.
struct Reach {
  model::NodeId self{};
  bool private_tunnel = false;
};

// Builds the balancer's entry for a service. The ports in `ports_in_use`, which other processes on
// this node occupy, are marked as closed. The backends are the tasks of `subset`, or all tasks if
// it is null. A task that isn't serving is draining: it keeps its connections and gets no new ones.
// While no task serves, starting tasks get the traffic. Each backend uses the target ports of its
// own version of the spec.
std::optional<drivers::LbService> balanced_service(const endpoints::ServiceEntry& service,
                                                   const endpoints::Table& table,
                                                   const std::set<model::Port>& ports_in_use,
                                                   Way way = Way::clear,
                                                   const endpoints::Subset* subset = nullptr,
                                                   const Reach& reach = {});

// The keys of the DNS records affected by `touched`, the changed entries from Table::apply().
std::set<model::IdBits> affected_records(const endpoints::Table& table,
                                         const std::vector<endpoints::Entry>& touched);
// Adds to `change` the DNS record with this key, or its removal. Rules: docs/reference/networks.md#names
void add_record(dns::ZoneChange& change, const endpoints::Table& table, model::IdBits key);
// Builds one DNS update with all records that the `touched` entries affect.
dns::ZoneChange zone_change(const endpoints::Table& table,
                            const std::vector<endpoints::Entry>& touched);

}  // namespace skep::agent
