// What the overlay driver, the balancer and the resolver are each told of an entry of the feed.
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

// Tasks of the node `self` are no peers.
std::optional<drivers::Peer> peer_of(const endpoints::TaskEntry& task, model::NodeId self);

std::optional<drivers::NamedAddress> virtual_ip_of(const endpoints::ServiceEntry& service);

// Leaves out `ports_in_use`, which processes of this machine keep. A task that doesn't serve is a
// draining backend: it keeps its connections and gets no new ones.
std::optional<drivers::BalancedService> balanced_service(const endpoints::ServiceEntry& service,
                                                         const endpoints::Table& table,
                                                         const std::set<model::Port>& ports_in_use);

// The records that change with the entries that Table::apply() gave. Docker's names: a service and
// its aliases lead to its virtual IP, or without one to the tasks that serve; "tasks." before them
// leads to those tasks; a container's name and short id lead to that container.
dns::ZoneChange zone_change(const endpoints::Table& table,
                            const std::vector<endpoints::Entry>& touched);

}  // namespace skep::agent
