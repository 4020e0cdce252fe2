// Translates feed entries for the overlay driver, the balancer and the resolver.
//
// Pure functions. A result of nullopt means that the receiver needs no entry.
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

// `local` is this node's address.
drivers::CreateNetwork network_request(const endpoints::NetworkEntry& network, model::Ipv4 local);

// How a network's packets travel. In an encrypted network, nodes have their inner addresses, and
// the tasks of a node that has none are left out.
enum class Way : uint8_t { clear, encrypted };

// Tasks on the node `self` are not peers.
std::optional<drivers::Peer> peer_of(const endpoints::TaskEntry& task, model::NodeId self, Way way);

std::optional<drivers::VirtualIp> virtual_ip_of(const endpoints::ServiceEntry& service);

// The service's ports, and those that an update has removed but its old tasks still serve. Another
// service that publishes such a port takes it at once.
std::vector<model::PortConfig> published_ports(const endpoints::ServiceEntry& service,
                                               const endpoints::Table& table);

// The published ports of all services, with their IPv6 clients.
ports::WantedPorts wanted_ports(const endpoints::Table& table);

// A service as the balancer gets it. Closes `ports_in_use`, which processes on this machine are
// using. A task that isn't serving is a draining backend: it keeps its connections and gets no new
// ones. While no task serves, those that are starting stand in. Each task gets a port's connections
// at the target in its own spec. The backends are the tasks of `subset`, or all if that is null.
std::optional<drivers::LbService> balanced_service(const endpoints::ServiceEntry& service,
                                                   const endpoints::Table& table,
                                                   const std::set<model::Port>& ports_in_use,
                                                   Way way = Way::clear,
                                                   const endpoints::Subset* subset = nullptr);

// The keys of the records affected by the entries that Table::apply() returned.
std::set<model::IdBits> affected_records(const endpoints::Table& table,
                                         const std::vector<endpoints::Entry>& touched);
// Adds the record with this key, or its removal. The rules: docs/networks.md#names
void add_record(dns::ZoneChange& change, const endpoints::Table& table, model::IdBits key);
// All affected records in one change.
dns::ZoneChange zone_change(const endpoints::Table& table,
                            const std::vector<endpoints::Entry>& touched);

}  // namespace skep::agent
