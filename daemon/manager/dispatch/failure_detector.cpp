// One timer, set to the leases' next check. Heartbeats don't move it.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/dispatch/failure_detector.hpp"

#include <algorithm>

#include "core/planner/requests.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"

namespace skep::manager {

dispatcher::Timing timing_of(const store::View& view) {
  const store::Row<model::Cluster> cluster = view.cluster();
  return cluster ? dispatcher::timing_of(*cluster, view.totals().nodes) : dispatcher::Timing();
}

FailureDetector::FailureDetector(asio::io_context& loop, Queue& queue, OnExpired on_expired,
                                 Alive alive)
    : queue_(queue), on_expired_(std::move(on_expired)), timer_(loop), alive_(std::move(alive)) {}

void FailureDetector::start() {
  update_timing();
  // Every live node gets the time to find this leader, and a restarting daemon gets the extension
  // it was granted.
  const std::chrono::nanoseconds first = timing_of(queue_.store()).first_lease();
  queue_.store().each_node([&](const store::Row<model::Node>& node) {
    if (node->status.state != model::NodeState::ready) return;
    const std::chrono::nanoseconds away = node->status.away_until - queue_.now();
    leases_.renew(node->id, base::mono_now(), std::max(first, std::min(away, kAwayMax)));
  });
  arm_timer();
}

void FailureDetector::stop() {
  leases_ = dispatcher::Leases();
  timer_.cancel();
}

void FailureDetector::note_crowd() {
  if (queue_.leading()) leases_.note_arrival(base::mono_now());
}

void FailureDetector::grant(model::NodeId node) {
  leases_.admit(node, base::mono_now());
  arm_timer();
}

void FailureDetector::renew(model::NodeId node, std::chrono::nanoseconds keep) {
  ++renewals_;
  leases_.renew(node, base::mono_now(), keep);
}

asio::awaitable<Status> FailureDetector::submit_for(model::NodeId node, Queue::Request request) {
  // Also runs if the call is cancelled.
  struct Regrant {
    FailureDetector& detector;
    Alive alive;
    model::NodeId node;
    ~Regrant() {
      if (!alive.expired() && detector.queue_.leading()) detector.grant(node);
    }
  };
  const Regrant afterwards{*this, alive_, node};
  renew(node, kAwayMax);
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
    model::WallTime away_until;
    if (expiry.in_wide_outage.contains(node))
      away_until = queue_.now() + dispatcher::kWideOutageGrace;
    queue_.post([&queue = queue_, node, away_until](store::Draft& draft) {
      planner::node_silent(draft, node, queue.now(), away_until);
      return Status{};
    });
    // Keep checking the node until its down state is committed.
    leases_.renew(node, base::mono_now());
  }
  arm_timer();
}

}  // namespace skep::manager
