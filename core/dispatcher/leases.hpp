// Tracks node liveness: each node holds a lease that its heartbeats renew.
//
// A lease expires only through missed heartbeats. A refused or reset connection doesn't prove that
// a node is dead (the daemon may be restarting while its containers run), so this class knows
// nothing about connections.
//
// The leader doesn't blame nodes for its own trouble:
//   - It calls this class at least ten times per heartbeat. A longer gap is lag (a paused machine,
//     a busy event loop), during which it read no heartbeats. Leases don't run down during lag.
//   - If most nodes fall silent together, its own link is the likelier cause. Their leases are
//     extended, once. If nearly all stay silent, that is reported as a *wide outage*. If most
//     return before their leases end, the others still get the time to reconnect.
//   - While a crowd of nodes opens sessions, a silent one may be waiting for its turn. No lease
//     expires until the crowd has passed. A cluster without a spread (timing.hpp) has no crowds.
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

#include "core/base/ids.hpp"
#include "core/dispatcher/timing.hpp"

namespace skep::dispatcher {

// A point on the monotonic clock, supplied by the daemon.
using Instant = std::chrono::nanoseconds;

// How often the leader checks its own lag. Lag shorter than one such period goes unnoticed.
inline constexpr int kChecksPerBeat = 10;
// The extension when most nodes are silent. With the lease it makes Docker's usual 13 s.
inline constexpr int kBeatsOfSuspicion = 10;
// A heartbeat is late after this share of its period.
inline constexpr int kLateBeatPercent = 125;
// After most heartbeats were late, the slowest node has this long to dial again.
inline constexpr int kBeatsToReconnect = 2;
// A wide outage takes at least this many nodes, and more than this share of all.
inline constexpr size_t kWideOutageNodesMin = 10;
inline constexpr size_t kWideOutagePercent = 75;
// How long the tasks wait, in a wide outage, for their nodes. Machines can boot in that time.
inline constexpr std::chrono::minutes kWideOutageGrace{5};
// Sessions that begin closer together than this, on average, are a crowd.
inline constexpr std::chrono::milliseconds kCrowdGap{50};
// A node that a busy manager turns away pauses longer each time, up to this many spreads.
inline constexpr int kSpreadsPerPauseMax = 3;
// A crowd has passed at most this many spreads after its last session. A refused node has dialled
// again by then.
inline constexpr int kSpreadsAfterCrowd = kSpreadsPerPauseMax + 1;
// The longest that crowds delay an expiry, so that nodes that keep reconnecting can't hide a death.
inline constexpr int kSpreadsOverdueMax = 20;
// The most leases that expire in one check. If more are due, the next check is due at once.
inline constexpr size_t kExpiriesMax = 128;

// The result of one check. Both lists are in id order.
struct Expiry {
  std::vector<model::NodeId> expired;      // their leases are removed
  std::vector<model::NodeId> extended;     // most nodes are silent, so these got more time
  std::set<model::NodeId> in_wide_outage;  // some of the expired
};

class Leases {
 public:
  // Applies to leases granted from now on. No lease gets shorter, so a node that still beats at a
  // longer period has the time to learn the new one.
  void set_timing(Timing timing) { timing_ = timing; }

  // Call around each request for a session, during which the node sends no heartbeat. Its lease
  // lasts until all its requests are answered, and then for at least the normal length. A longer
  // lease is kept, because the answer may not reach the node.
  void suspend(model::NodeId node, Instant now);
  void resume(model::NodeId node, Instant now);
  // Counts a node's connection towards a crowd. resume() calls it; call it also for a connection
  // that was turned away.
  void note_arrival(Instant now);
  // Restarts the lease at `now`. It lasts for `keep` if that is longer than a normal lease (for a
  // daemon that announces downtime for an upgrade).
  void renew(model::NodeId node, Instant now, std::chrono::nanoseconds keep = {});
  void forget(model::NodeId node);

  // Finds the leases that have run out.
  Expiry expire(Instant now);
  // When expire() must be called next; nullopt while there is no lease. A later call counts as lag.
  std::optional<Instant> next_check() const;

 private:
  struct Suspension {
    int calls = 0;     // calls of suspend() that still lack their resume()
    Instant expiry{};  // the lease's end before the first of these calls
  };

  // Measures lag, and returns `now` without all lag so far. Expiry times are on that scale.
  Instant attentive_time(Instant now);
  // When the earliest lease ends, or later because of a crowd. Requires: there is a lease.
  Instant end_after_crowd() const;
  // Like end_after_crowd(), or later because the lease's node may be reconnecting.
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
