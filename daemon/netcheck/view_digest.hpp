// Compares a node's copy of the network state with the store, using one hash per topic. A topic is
// either one network's services and tasks, or the list of all nodes and networks.
//
// Nodes of different versions compare these hashes, so the fields that go into them must not
// change. An empty topic hashes to 0, like a missing one.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/endpoints/table.hpp"
#include "core/store/view.hpp"
#include "daemon/netcheck/report.hpp"

namespace skep::netcheck {

// Hashes all entries (services, tasks, nodes or networks) of the table.
uint64_t digest_of(const endpoints::Table& table);

// Builds each network's table, and the table of nodes and networks. Scans the whole store.
std::map<endpoints::Topic, endpoints::Table> topics_of(const store::View& store);
ViewDigests digests_of(const store::View& store);

// Hashes of the store's network state, taken before and after `net check` queries the nodes.
struct StoreDigests {
  ViewDigests before;
  ViewDigests after;

  // Whether the node's hash for this network (`topic`) differs from the store's. False if the
  // store's hash changed during the check: that change may still have been in flight.
  bool contradict(const ViewDigests& node, endpoints::Topic topic) const;
};

}  // namespace skep::netcheck
