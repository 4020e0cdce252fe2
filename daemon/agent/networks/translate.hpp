// Translates feed entries for the overlay driver, the balancer and the resolver.
//
// Pure functions. nullopt means that the receiver has no entry for it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <set>
#include <vector>

#include "core/endpoints/table.hpp"
#include "daemon/dns/resolver.hpp"
#include "daemon/drivers/balancer_driver.hpp"
#include "daemon/drivers/network_driver.hpp"

namespace skep::agent {

// `local` is this node's address.
drivers::NetworkRequest network_request(const endpoints::NetworkEntry& network, model::Ipv4 local);

// Tasks on the node `self` are not peers.
std::optional<drivers::Peer> peer_of(const endpoints::TaskEntry& task, model::NodeId self);

std::optional<drivers::NamedAddress> virtual_ip_of(const endpoints::ServiceEntry& service);

// Omits `ports_in_use`, which processes on this machine are using. A task that isn't serving is a
// draining backend: it keeps its connections and gets no new ones.
std::optional<drivers::BalancedService> balanced_service(const endpoints::ServiceEntry& service,
                                                         const endpoints::Table& table,
                                                         const std::set<model::Port>& ports_in_use);

// The records affected by the entries that Table::apply() returned. Naming follows Docker. A
// service and its aliases resolve to its virtual IP, or to its serving tasks if it has none. With a
// "tasks." prefix they resolve to those tasks. A container's name and short id resolve to that
// container.
dns::ZoneChange zone_change(const endpoints::Table& table,
                            const std::vector<endpoints::Entry>& touched);

}  // namespace skep::agent
