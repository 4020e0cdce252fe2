// Declares a node down when its lease expires.
//
// core/dispatcher/leases.hpp has the rules; this class adds the clock and the timer, and writes the
// result to the node's row. Leases aren't replicated: a new leader grants every ready node a new
// one (docs/internals/failover.md#leases).
//
// Runs on the daemon's loop, and acts only on the leader.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/steady_timer.hpp>
#include <functional>
#include <set>

#include "core/dispatcher/leases.hpp"
#include "daemon/manager/calls.hpp"
#include "daemon/manager/writes/queue.hpp"

namespace skep::manager {

// The timing of heartbeats and leases for the cluster's present size and settings, or the default
// if there is no cluster yet.
dispatcher::Timing timing_of(const store::View& view);

class FailureDetector {
 public:
  using OnExpired = std::function<void(model::NodeId)>;

  // `queue` must stay valid until `alive` expires.
  FailureDetector(asio::io_context& loop, Queue& queue, OnExpired on_expired, Alive alive);

  // Gives each ready node a deadline for its next heartbeat (a lease), and starts watching for
  // missed deadlines. Call this when this manager becomes the leader.
  void start();
  // Forgets the heartbeat deadlines of all nodes. Call this when this manager stops leading. A
  // follower must also call it whenever it learns of a leader or loses its leader, because it also
  // tracks how long the cluster has had no leader.
  void stop();

  // Renews the node's lease, the time for which it counts as alive without another heartbeat. The
  // lease gets the normal length, or `keep` if that is longer.
  void renew(model::NodeId node, std::chrono::nanoseconds keep = {});
  // Submits a node's request to the write queue, and suspends the node's heartbeat timeout
  // meanwhile. The node sends no heartbeat until it has the answer, which a slow disk or slow
  // followers may delay. Even if the request changes nothing, it fails unless a majority confirms
  // that this manager still leads. Otherwise a deposed leader could send the node stale
  // assignments.
  asio::awaitable<Status> submit_for(model::NodeId node, Queue::Request request);
  // Call when so many nodes connect at once that the server may refuse some. The leader then waits
  // longer before it marks nodes as down, because a node that sends no heartbeats may just be
  // waiting to connect.
  void note_crowd();
  void forget(model::NodeId node) { leases_.forget(node); }
  // Call when the cluster's row or the number of nodes may have changed, on followers too.
  void update_timing();
  // How often renew() was called, and how often a lease ran out.
  uint64_t renewals() const { return renewals_; }
  uint64_t expiries() const { return expiries_; }

 private:
  // Records that there is a leader again: this manager or another.
  void note_leader();
  // A node announces its restart to the leader to get a longer lease. Returns whether this leader
  // may have missed such an announcement, for example because the cluster had no leader at the
  // time.
  bool may_have_missed_restarts() const;
  void arm_timer();
  void expire_leases();

  Queue& queue_;
  OnExpired on_expired_;
  dispatcher::Leases leases_;
  dispatcher::FirstLease first_lease_;
  asio::steady_timer timer_;
  // The monotonic time from which the lack of a leader counts as an outage. It is
  // nanoseconds::max() while there is a leader, and nullopt until this manager has known one.
  std::optional<std::chrono::nanoseconds> outage_from_;
  // Until this monotonic time, a silent node may just be restarting. It is set after a period
  // without a leader, during which nodes had no way to announce their restarts.
  std::chrono::nanoseconds restarts_until_{};
  raft::RaftId last_leader_{};  // that this manager has known
  // If this leader follows a shutdown of the managers: the nodes that it hasn't heard from yet.
  std::set<model::NodeId> silent_since_shutdown_;
  uint64_t renewals_ = 0;
  uint64_t expiries_ = 0;
  Alive alive_;
};

}  // namespace skep::manager
