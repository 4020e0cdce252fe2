// Tracks node liveness: each node holds a lease that its heartbeats renew.
//
// A lease expires only through missed heartbeats. A refused or reset connection doesn't prove that
// a node is dead (the daemon may be restarting while its containers run), so this class knows
// nothing about connections.
//
// Three rules keep the leader from marking nodes down because of a problem of its own:
//  - It calls this class at least ten times per heartbeat. A longer gap is *lag* (a paused machine,
//    a busy event loop), during which it read no heartbeats. Leases don't run down during lag.
//  - If most nodes fall silent together, the leader's network is the likelier cause, so their
//    leases are extended once. If nearly all stay silent, that is reported as a *wide outage*. If
//    most return before their leases end, the others still get time to reconnect.
//  - During a burst of new sessions (a *crowd*), a silent node may be waiting for its turn. No
//    lease expires until the burst is over. This applies only to large clusters (timing.hpp).
//
// The rules: docs/reference/semantics.md#node-failure
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "core/base/ids.hpp"
#include "core/dispatcher/timing.hpp"

namespace skep::dispatcher {

// A point on the monotonic clock, supplied by the daemon.
using Instant = std::chrono::nanoseconds;

// How many times per heartbeat period the leader checks whether its own process has stalled. A
// stall that is shorter than the interval between two checks goes unnoticed.
inline constexpr int kChecksPerBeat = 10;
// If most nodes stop sending heartbeats at once, the fault is probably in the leader's own network.
// The leader then waits this many extra heartbeat periods before it marks them down. Together with
// the normal timeout, that makes 13 s, as in Docker.
inline constexpr int kBeatsOfSuspicion = 10;
// A heartbeat counts as late once this percentage of the heartbeat period has passed.
inline constexpr int kLateBeatPercent = 125;
// If most nodes' heartbeats are late at once, the expiry of leases is put off by this many
// heartbeat periods, so that the nodes can reconnect.
inline constexpr int kBeatsToReconnect = 2;
// An outage counts as *wide* if at least kWideOutageNodesMin nodes, and more than
// kWideOutagePercent percent of all nodes, have stopped sending heartbeats.
inline constexpr size_t kWideOutageNodesMin = 10;
inline constexpr size_t kWideOutagePercent = 75;
// If nearly all nodes fail together, the leader waits this long before it replaces their tasks.
// That gives the machines time to boot.
inline constexpr std::chrono::minutes kWideOutageGrace{5};
// If the average time between nodes' new connections to the leader is below this, many nodes are
// reconnecting at once (a *crowd*). The leader then delays marking silent nodes as down, because
// they may still be waiting to get through.
inline constexpr std::chrono::milliseconds kCrowdGap{50};
// The longest that a node waits to redial after a busy manager has refused it. The unit is
// Timing::spread, the period over which the nodes of a large cluster stagger their connections.
inline constexpr int kSpreadsPerPauseMax = 3;
// When many nodes connect at once, a busy manager refuses some. Those nodes are alive but can't
// send heartbeats, so the leader temporarily stops marking silent nodes as down. It resumes at most
// kSpreadsAfterCrowd * Timing::spread after the last node of the burst connected. By then, every
// refused node has tried again.
inline constexpr int kSpreadsAfterCrowd = kSpreadsPerPauseMax + 1;
// A burst of new node sessions postpones the expiry of heartbeat leases. This limits that delay, in
// multiples of Timing::spread, so that nodes that keep reconnecting can't hide another node's
// failure.
inline constexpr int kSpreadsOverdueMax = 20;
// The most leases that expire in one check. If more are due, the next check is due at once.
inline constexpr size_t kExpiriesMax = 128;

// The result of Leases::expire(). Both vectors are sorted by node id.
struct Expiry {
  std::vector<model::NodeId> expired;      // their leases are removed
  std::vector<model::NodeId> extended;     // most nodes are silent, so these got more time
  std::set<model::NodeId> in_wide_outage;  // the nodes of `expired` that were in a wide outage
};

class Leases {
 public:
  // Sets the timing for leases granted from now on. Existing leases aren't shortened, so a node
  // that still uses a longer heartbeat period has time to learn the new one.
  void set_timing(Timing timing) { timing_ = timing; }

  // A node sends no heartbeats while the leader handles its request to open a session. To keep the
  // node's lease from expiring meanwhile, call suspend() before handling the request, and resume()
  // after. Calls may nest, and the last resume() renews the lease. If the lease from before
  // suspend() lasts longer, it is kept, because the node may never receive the answer and may still
  // rely on that lease.
  void suspend(model::NodeId node, Instant now);
  void resume(model::NodeId node, Instant now);
  // Records that a node has connected; a burst of connections delays lease expiry. resume() calls
  // this. Call it also for a connection that was refused.
  void note_arrival(Instant now);
  // Restarts the node's lease, the time for which it counts as alive, at `now`. The lease lasts for
  // `keep` or the normal duration, whichever is longer. `keep` is for a daemon that announces
  // downtime for an upgrade.
  void renew(model::NodeId node, Instant now, std::chrono::nanoseconds keep = {});
  void forget(model::NodeId node);

  // Finds the leases that have run out.
  Expiry expire(Instant now);
  // When expire() must be called next; nullopt while there is no lease. If expire() is called late,
  // the leader's own process is assumed to have stalled, and every node's lease is prolonged by the
  // delay.
  std::optional<Instant> next_check() const;

 private:
  struct Suspension {
    int calls = 0;     // calls of suspend() that still lack their resume()
    Instant expiry{};  // the lease's end before the first of these calls
  };

  // Returns `now` minus all the time that the leader has been stalled. Expiry times use this clock.
  Instant attentive_time(Instant now);
  // When the earliest lease ends. While the leader is busy with a burst of new sessions (a
  // "crowd"), that end is postponed by a limited time. Requires: there is a lease.
  Instant end_after_crowd() const;
  // When the earliest lease expires, with all delays: the one for a burst of new sessions, and the
  // time that nodes get to reconnect after most of them fell silent at once.
  Instant next_expiry() const;
  // Whether most nodes, and at least two, have sent no heartbeat for this long.
  bool most_are_silent(Instant time, std::chrono::nanoseconds silence) const;
  void set_expiry(model::NodeId node, Instant expiry);
  std::vector<model::NodeId> extend_if_most_are_silent(Instant time);

  Timing timing_;
  Instant crowded_until_{};
  Instant reconnecting_until_{};
  std::chrono::nanoseconds lag_{};
  Instant last_call_{};
  std::map<model::NodeId, Suspension> suspended_;
  std::map<model::NodeId, Instant> expires_;
  std::set<std::pair<Instant, model::NodeId>> by_expiry_;  // the same leases, earliest first
  std::set<model::NodeId> extended_;  // nodes with an extended lease, not heard from since
  bool wide_outage_ = false;          // the nodes of extended_ are in a wide outage
};

}  // namespace skep::dispatcher
