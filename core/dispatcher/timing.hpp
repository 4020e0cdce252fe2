// Scales the heartbeat period, the lease and the reconnection times with the number of nodes.
//
// All are derived from the *spread*: the time that it takes all nodes to call the leader once, at 1
// 000 calls a second. The heartbeat period is at least that long. A node adds the spread to its
// timeouts, and a random fraction of it to its reconnection delays. In a small cluster it is zero.
//
//  nodes          spread   heartbeat   lease   first lease at a new leader
//  up to 200       0        1 s         3 s     4 s
//  up to 1 200     1 s      1 s         3 s     8 s
//  10 000         10 s     10 s        30 s    62 s
//
// The leader computes the timing and sends it with each answer to a heartbeat.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>
#include <chrono>

#include "core/model/objects.hpp"

namespace skep::dispatcher {

// A cluster of this size refuses joins. The leader holds a connection to each node.
inline constexpr uint64_t kNodesMax = 15'000;
// Up to this many nodes may all connect to a new leader at once. In a larger cluster they spread
// their attempts over a period that grows by kSpreadPerNode for each further node.
inline constexpr uint64_t kNodesWithoutSpread = 200;
inline constexpr std::chrono::milliseconds kSpreadPerNode{1};

// A node's lease lasts this many heartbeat periods, so it survives two lost heartbeats in a row.
inline constexpr int kBeatsPerLease = 3;
// A node waits one heartbeat period for the leader to answer a heartbeat, but at least this long.
inline constexpr std::chrono::milliseconds kBeatDeadlineMin{1'000};
// After losing the leader, a node takes at most this long to reach a manager that knows the new
// leader.
inline constexpr std::chrono::milliseconds kSearchMax{1'500};
// How many failed connection attempts to allow for when a node searches for a new leader. In a
// large cluster each one adds a delay of up to Timing::spread, so that the nodes don't all call at
// once.
inline constexpr int kSpreadsPerSearch = 4;
// The time allowed for a reconnecting node's two handshakes: with any manager, then the leader.
inline constexpr std::chrono::milliseconds kHandshakeAllowance{500};

// How long a node counts as alive without heartbeats while its daemon restarts. This is long enough
// to upgrade skepd, and short enough to notice a machine that was shut down.
inline constexpr std::chrono::milliseconds kRestartLease{30'000};
// A node that announces downtime may ask the leader not to mark it as down for at most this long.
inline constexpr std::chrono::nanoseconds kAwayMax = std::chrono::minutes(10);
// A daemon that stops tries this long to announce its restart.
inline constexpr std::chrono::milliseconds kAnnounceMax{5'000};
// If a manager has known no leader for longer than this, it assumes that nodes may be restarting
// without having been able to tell a leader. A stopping skepd tries to announce its restart for
// kAnnounceMax. kLeaderlessMax is shorter, because the manager notices the loss of a leader only
// after an election timeout, and the stopping skepd needs time to find the new leader.
inline constexpr std::chrono::milliseconds kLeaderlessMax{2'000};

struct Timing {
  std::chrono::nanoseconds beat = std::chrono::seconds(1);  // the heartbeat period
  std::chrono::milliseconds spread{};
  // Lengthens the leases as much as raft has lengthened its election timeout. The managers are slow
  // then, and a leader without a majority must still step down before a lease expires.
  int lease_factor = 1;

  std::chrono::nanoseconds lease() const { return beat * kBeatsPerLease * lease_factor; }
  // The minimum time that a new leader waits to hear from a node before marking it as down. It
  // covers the worst case: the node waits a full heartbeat period, sends a heartbeat to the old
  // leader, times out, and then looks for the new leader.
  std::chrono::nanoseconds first_lease() const {
    return beat + std::max<std::chrono::nanoseconds>(beat, kBeatDeadlineMin) + kSearchMax +
           spread * kSpreadsPerSearch + kHandshakeAllowance;
  }
};

// The lease that a new leader grants. When the timing gets shorter, as after the removal of many
// nodes, a node keeps its slower pace until a leader answers its next heartbeat. So the longer lease
// stays in force for a while. All times are monotonic.
class FirstLease {
 public:
  // Records the timing that applies from `now` on.
  void follow(const Timing& timing, std::chrono::nanoseconds now) {
    if (timing.first_lease() < present_) {
      former_ = length(now);
      former_until_ = std::max(former_until_, now + present_);
    }
    present_ = timing.first_lease();
  }
  // The lease's length, if the previous leader was lost at `lost_at`.
  std::chrono::nanoseconds length(std::chrono::nanoseconds lost_at) const {
    return lost_at < former_until_ ? std::max(former_, present_) : present_;
  }

 private:
  std::chrono::nanoseconds present_{};
  std::chrono::nanoseconds former_{};
  std::chrono::nanoseconds former_until_{};
};

// The heartbeat timing for a cluster of this size. `nodes` must include the nodes that are down,
// since they may all reconnect at once.
inline Timing timing_of(const model::Cluster& cluster, uint64_t nodes) {
  std::chrono::seconds spread{};
  if (nodes > kNodesWithoutSpread) {
    spread = std::chrono::ceil<std::chrono::seconds>(
        kSpreadPerNode * static_cast<int64_t>(nodes - kNodesWithoutSpread));
  }
  return {std::max<std::chrono::nanoseconds>(cluster.spec.heartbeat_period, spread), spread};
}

}  // namespace skep::dispatcher
