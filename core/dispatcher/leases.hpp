// Tracks node liveness: each node holds a lease that its heartbeats renew.
//
// A lease expires only through missed heartbeats. A refused or reset connection doesn't prove that
// a node is dead (the daemon may be restarting while its containers run), so this class knows
// nothing about connections.
//
// The leader doesn't blame nodes for its own trouble:
//   - It calls this class at least ten times per heartbeat. A longer gap is lag (a paused machine, a
//     busy event loop), during which it read no heartbeats. Leases don't run down during lag.
//   - If most nodes fall silent together, its own link is the likelier cause. Their leases are
//     extended, once.
//
// The rules: docs/semantics.md#node-failure
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>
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
// How often the leader checks its own lag. Lag shorter than one such period goes unnoticed.
inline constexpr int kChecksPerBeat = 10;
// The extension when most nodes are silent. With the lease it makes Docker's usual 13 s.
inline constexpr int kBeatsOfSuspicion = 10;

// A node gives up on a leader that doesn't answer a heartbeat within one period, or within this.
inline constexpr std::chrono::milliseconds kBeatDeadlineMin{1'000};
// It then takes at most this long to dial a manager that knows the next leader.
inline constexpr std::chrono::milliseconds kSearchMax{1'500};
// The allowance for the handshakes with that manager and with the leader.
inline constexpr std::chrono::milliseconds kHandshakeAllowance{500};

// The least that a new leader grants each node. A node may have had an answer from the old leader
// just now: it waits for its next heartbeat, then for the answer, and then searches.
constexpr std::chrono::nanoseconds first_lease(std::chrono::nanoseconds beat) {
  return beat + std::max<std::chrono::nanoseconds>(beat, kBeatDeadlineMin) + kSearchMax +
         kHandshakeAllowance;
}

// The result of one check. Both lists are in id order.
struct Expiry {
  std::vector<model::NodeId> expired;   // their leases are removed
  std::vector<model::NodeId> extended;  // most nodes are silent, so these got more time
};

class Leases {
 public:
  explicit Leases(std::chrono::nanoseconds beat) { set_beat(beat); }

  // Sets the heartbeat period for leases granted from now on.
  void set_beat(std::chrono::nanoseconds beat) { beat_ = beat; }

  // Restarts the lease at `now`. It lasts for `keep` if that is longer than a normal lease (for a
  // daemon that announces downtime for an upgrade).
  void renew(model::NodeId node, Instant now, std::chrono::nanoseconds keep = {});
  void forget(model::NodeId node);

  // Finds the leases that have run out.
  Expiry expire(Instant now);
  // When expire() must be called next; nullopt while there is no lease. A later call counts as lag.
  std::optional<Instant> next_check() const;

 private:
  // Measures lag, and returns `now` without all lag so far. Expiry times are on that scale.
  Instant attentive_time(Instant now);
  void set_expiry(model::NodeId node, Instant expiry);
  std::vector<model::NodeId> extend_if_most_are_silent(Instant time);

  std::chrono::nanoseconds beat_{};
  std::chrono::nanoseconds lag_{};
  Instant last_call_{};
  std::map<model::NodeId, Instant> expires_;
  std::set<std::pair<Instant, model::NodeId>> by_expiry_;  // the same leases, earliest first
  std::set<model::NodeId> extended_;                       // and not heard since
};

}  // namespace skep::dispatcher
