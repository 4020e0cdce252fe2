// Tracks node liveness: each node holds a lease that its heartbeats renew.
//
// A lease expires only through missed heartbeats. A refused or reset connection doesn't prove that
// a node is dead (the daemon may be restarting while its containers run), so this class knows
// nothing about connections. A new leader has seen no heartbeats and grants every live node one
// full lease. So does a leader that was itself stalled (a paused machine,
// a hung disk), because it has not read the heartbeats that arrived in the meantime.
//
// The rules: docs/semantics.md#node-failure
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "core/model/ids.hpp"

namespace skep::dispatcher {

// A point on the monotonic clock, supplied by the daemon.
using Instant = std::chrono::nanoseconds;

// Lease length in heartbeats, so two may be lost.
inline constexpr int kBeatsPerLease = 3;

class Leases {
 public:
  explicit Leases(std::chrono::nanoseconds beat) { set_beat(beat); }

  // Sets the heartbeat period for leases granted from now on.
  void set_beat(std::chrono::nanoseconds beat) {
    beat_ = beat;
    lease_ = beat * kBeatsPerLease;
  }

  // Restarts the lease at `now`. It lasts for `keep` if that is longer than a normal lease (for a
  // daemon that announces downtime for an upgrade).
  void renew(model::NodeId node, Instant now, std::chrono::nanoseconds keep = {});
  void forget(model::NodeId node);

  // Removes and returns the nodes whose lease has expired, in id order. A call more than one
  // heartbeat after next_expiry() means that the caller was stalled: nothing expires and every node
  // gets a full lease.
  std::vector<model::NodeId> expire(Instant now);

  // The earliest time at which expire() could return a node.
  std::optional<Instant> next_expiry() const;

 private:
  std::chrono::nanoseconds beat_{};
  std::chrono::nanoseconds lease_{};
  std::map<model::NodeId, Instant> expires_;
  std::set<std::pair<Instant, model::NodeId>> by_expiry_;  // the same leases, earliest first
};

}  // namespace skep::dispatcher
