// The veth pairs that connect tasks to a bridge: created, corrected, remembered and compared.
//
// A driver remembers a pair at the end of join and forgets it at the start of leave, so a check
// never expects one that is half-made. After a restart a pair is known once its join is repeated.
// Every function throws sdk::Failure.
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

// Creates or corrects the pair, and returns the port's index. `outside` is the bridge's namespace.
// On failure a new pair is removed and an existing one is kept. The port has its filters before
// the task's end comes up.
int connect_pair(Netlink& outside, const VethPair& pair);

// Adds the differences at both ends, and returns whether the port is up and on its bridge. A
// missing namespace means that the task has exited, which isn't drift.
bool compare_pair(const LinkSnapshot& outside, const VethPair& pair, Drift& drift);

// Thread-safe.
class JoinedPairs {
 public:
  void remember(const VethPair& pair);
  void forget(const std::string& endpoint);
  // The pairs that a check covers: all of the network if `asked` names no endpoint. Otherwise that
  // endpoint's, or `asked` itself if it hasn't joined.
  std::vector<VethPair> select(const VethPair& asked);

 private:
  std::mutex mutex_;
  std::map<std::string, VethPair> by_endpoint_;
};

}  // namespace skep::net
