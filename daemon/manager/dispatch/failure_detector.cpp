// Declares a node down when its lease expires. A single timer checks all leases periodically, so a
// heartbeat doesn't have to reset a timer.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/dispatch/failure_detector.hpp"

#include <algorithm>

#include "core/requests/requests.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"

namespace skep::manager {
namespace {

// Long enough for a few split votes. After a longer time without a leader, the last one may have stepped down first.
constexpr std::chrono::seconds kBriefOutageMax{5};

}  // namespace

dispatcher::Timing timing_of(const store::View& view) {
  const store::Row<model::Cluster> cluster = view.cluster();
  return cluster ? dispatcher::timing_of(*cluster, view.totals().nodes) : dispatcher::Timing();
}

FailureDetector::FailureDetector(asio::io_context& loop, Queue& queue, OnExpired on_expired,
                                 Alive alive)
    : queue_(queue), on_expired_(std::move(on_expired)), timer_(loop), alive_(std::move(alive)) {}

void FailureDetector::note_leader() {
  const std::chrono::nanoseconds now = base::mono_now();
  // A node announces its restart to the leader, to avoid being marked down. Such announcements may
  // have failed if the cluster still had no leader at the time outage_from_. That time is unset on a
  // manager that has just started. If such a manager is elected before it has seen another leader,
  // the cluster probably had none, unless it is new.
  const bool was_outage =
      outage_from_ ? *outage_from_ <= now : queue_.leading() && queue_.store().cluster();
  // Suppose that this manager is a raft voter that has just restarted. It can't know whether the
  // cluster had no leader a moment ago, in which case nodes couldn't announce their own restarts.
  // That matters even to a follower, because the leadership may be transferred to it at once. So
  // assume for a short time that any silent node may just be restarting.
  const raft::Raft& raft = queue_.member().raft();
  const bool has_restarted = !outage_from_ && raft.configuration().is_voter(raft.self());
  if (has_restarted && !queue_.leading()) restarts_until_ = now + dispatcher::kLeaderlessMax;
  // With a lengthened election timeout, this manager may have noticed an outage too late to tell.
  if (was_outage || raft.timeout_factor() > 1) restarts_until_ = now + dispatcher::kRestartLease;
  outage_from_ = std::chrono::nanoseconds::max();
  last_leader_ = raft.leader();
}

// Whether this leader may have missed a node's announcement that it is restarting. That is possible
// shortly after the cluster had no leader. It is also possible while a manager is restarting: that
// manager may have extended nodes' heartbeat deadlines without this leader's knowledge, and other
// nodes tend to restart along with it.
bool FailureDetector::may_have_missed_restarts() const {
  bool missed = base::mono_now() < restarts_until_;
  queue_.store().each_manager([&](const store::Row<model::Node>& node) {
    missed |= node->status.state == model::NodeState::ready && node->status.away_until;
  });
  return missed;
}

void FailureDetector::update_timing() {
  dispatcher::Timing timing = timing_of(queue_.store());
  timing.lease_factor = static_cast<int>(queue_.member().raft().timeout_factor());
  leases_.set_timing(timing);
  first_lease_.follow(timing, base::mono_now());
}

void FailureDetector::start() {
  update_timing();
  const std::chrono::nanoseconds now = base::mono_now();
  const auto first = first_lease_.length(std::min(now, outage_from_.value_or(now)));
  // The former leader needed no other to announce its restart to. If it is silent, that is why there was an election.
  const bool is_brief = outage_from_ && now - kBriefOutageMax < *outage_from_ &&
                        !may_have_missed_restarts() && queue_.member().raft().timeout_factor() == 1;
  const raft::RaftId former = is_brief ? last_leader_ : raft::RaftId{};
  note_leader();
  // Give every ready node a heartbeat deadline (lease) that leaves it time to find this new leader.
  // A node that has announced a restart gets a whole kRestartLease from now. Its stored deadline,
  // `away_until`, isn't used, because it came from another machine's clock and may be off.
  const auto restart = std::max<std::chrono::nanoseconds>(first, dispatcher::kRestartLease);
  const bool any_may_restart = may_have_missed_restarts();
  // If the cluster had no leader because managers had shut down, other nodes may have shut down too,
  // without being able to say so.
  bool follows_shutdown = false;
  queue_.store().each_manager([&](const store::Row<model::Node>& node) {
    follows_shutdown |= node->is_shutting_down() && base::mono_now() < restarts_until_;
  });
  queue_.store().each_node([&](const store::Row<model::Node>& node) {
    if (node->status.state != model::NodeState::ready) return;
    if (follows_shutdown) silent_since_shutdown_.insert(node->id);
    const bool has_led = node->manager && raft::RaftId{node->manager->raft_id} == former;
    leases_.renew(node->id, base::mono_now(),
                  (any_may_restart && !has_led) || node->status.away_until ? restart : first);
  });
  arm_timer();
}

void FailureDetector::stop() {
  leases_ = dispatcher::Leases();
  silent_since_shutdown_.clear();
  timer_.cancel();
  const raft::Raft& raft = queue_.member().raft();
  if (raft.leader() != raft::RaftId{} && !raft.is_leader()) return note_leader();
  if (outage_from_)
    outage_from_ = std::min(*outage_from_, base::mono_now() + dispatcher::kLeaderlessMax);
}

void FailureDetector::note_crowd() {
  if (queue_.leading()) leases_.note_arrival(base::mono_now());
}

void FailureDetector::renew(model::NodeId node, std::chrono::nanoseconds keep) {
  ++renewals_;
  silent_since_shutdown_.erase(node);
  leases_.renew(node, base::mono_now(), keep);
}

asio::awaitable<Status> FailureDetector::submit_for(model::NodeId node, Queue::Request request) {
  // The node sends no heartbeats while it waits for the answer to this request, so its heartbeat
  // timeout (lease) is suspended below. This guard resumes the timeout on every exit, even if the
  // coroutine is cancelled.
  struct Regrant {
    FailureDetector& detector;
    Alive alive;
    model::NodeId node;
    ~Regrant() {
      if (alive.expired() || !detector.queue_.leading()) return;
      detector.leases_.resume(node, base::mono_now());
      detector.arm_timer();
    }
  };
  const Regrant afterwards{*this, alive_, node};
  leases_.suspend(node, base::mono_now());
  SKEP_CO_TRY(co_await queue_.member().read());
  if (afterwards.alive.expired()) co_return manager_stopping();
  co_return co_await queue_.submit(std::move(request));
}

void FailureDetector::arm_timer() {
  const std::optional<dispatcher::Instant> next = leases_.next_check();
  if (!next || alive_.expired()) return;
  timer_.expires_after(std::max(*next - base::mono_now(), std::chrono::nanoseconds(0)));
  timer_.async_wait([this, alive = alive_](const boost::system::error_code& error) {
    if (!error && !alive.expired()) expire_leases();
  });
}

void FailureDetector::expire_leases() {
  if (!queue_.leading()) return;  // the next leader grants new leases
  update_timing();
  const dispatcher::Expiry expiry = leases_.expire(base::mono_now());
  if (!expiry.extended.empty()) {
    base::log_warning("manager",
                      "most nodes fell silent at once, so this manager's own network may be at "
                      "fault; it waits longer before it declares them down");
  }
  for (const model::NodeId node : expiry.expired) {
    on_expired_(node);
    const store::Row<model::Node> row = queue_.store().node(node);
    if (!row || row->status.state == model::NodeState::down) continue;
    ++expiries_;
    const bool waits = expiry.in_wide_outage.contains(node);
    const auto mark_down = silent_since_shutdown_.contains(node)
                               ? &requests::node_silent_since_shutdown
                               : &requests::node_silent;
    queue_.post([&queue = queue_, node, waits, mark_down](store::Draft& draft) {
      const auto away_until =
          waits ? queue.now() + dispatcher::kWideOutageGrace : model::WallTime();
      mark_down(draft, node, queue.now(), away_until);
      return Status{};
    });
    // The request posted above, which records that the node is silent, may fail. Restart the node's
    // heartbeat timeout (lease): if the node still isn't marked down when it next expires, the
    // request is posted again.
    leases_.renew(node, base::mono_now());
  }
  arm_timer();
}

}  // namespace skep::manager
