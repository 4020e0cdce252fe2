// Compares a node's copy of the endpoint feed with the store, using one number per topic.
//
// Nodes of different versions compare these numbers, so the fields that go into them must not
// change. An empty topic has the digest 0, like one that is missing.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/endpoints/table.hpp"
#include "core/store/view.hpp"
#include "daemon/netcheck/report.hpp"

namespace skep::netcheck {

// The digest of one topic. Scans the whole table.
uint64_t digest_of(const endpoints::Table& table);

// Every network's topic and the directory, derived from the rows. Scans the whole store.
std::map<endpoints::Topic, endpoints::Table> topics_of(const store::View& store);
ViewDigests digests_of(const store::View& store);

// The store's digests before the nodes were asked and after they have answered.
struct StoreDigests {
  ViewDigests before;
  ViewDigests after;

  // Whether `node`'s copy of this topic differs from the store. False if the topic has changed
  // meanwhile: the change may still have been in flight.
  bool contradict(const ViewDigests& node, endpoints::Topic topic) const;
};

}  // namespace skep::netcheck
