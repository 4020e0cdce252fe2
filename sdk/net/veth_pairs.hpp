// Creates and repairs the veth pairs that connect tasks to a bridge, and checks them for drift.
//
// A driver records a pair at the end of its `join` operation and forgets it at the start of
// `leave`, so a drift check never expects a half-made pair. After a driver restart, a pair is known
// again once its `join` is repeated. Every function throws sdk::Failure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "sdk/net/drift.hpp"

namespace skep::net {

struct VethPair {
  std::string network;
  std::string endpoint;
  LinkSpec port;            // the end on the bridge
  std::string netns = {};   // the task's; empty when only the port is known
  LinkSpec interface = {};  // the end in `netns`
};

// Creates or repairs the veth pair, and returns the index of its bridge end. `outside` is the
// bridge's namespace. On failure a new pair is removed and an existing one is kept. The bridge end
// has its filters before the task's end comes up.
int connect_pair(Netlink& outside, const VethPair& pair);

// Checks both ends of the veth pair and adds to `drift`. Returns whether the bridge end is up and
// on its bridge. A missing namespace means that the task has exited, which isn't drift.
bool compare_pair(const LinkSnapshot& outside, const VethPair& pair, Drift& drift);

// The veth pairs of the endpoints that have joined a network, kept for drift checks. Thread-safe.
class JoinedPairs {
 public:
  void remember(const VethPair& pair);
  void forget(const std::string& endpoint);
  // The pairs to check for drift. If asked.endpoint is empty, all pairs of asked.network. Otherwise
  // that endpoint's recorded pair, or `asked` itself if there is none.
  std::vector<VethPair> select(const VethPair& asked);

 private:
  std::mutex mutex_;
  std::map<std::string, VethPair> by_endpoint_;
};

}  // namespace skep::net
