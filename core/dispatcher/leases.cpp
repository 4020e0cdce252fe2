// Stores the nodes' leases, indexed by node and by expiry time. Expiry is checked ten times per
// heartbeat, so a check must be cheap: it reads only the leases of silent nodes.
// SPDX-License-Identifier: Apache-2.0
#include "core/dispatcher/leases.hpp"

#include <algorithm>

namespace skep::dispatcher {

Instant Leases::attentive_time(Instant now) {
  lag_ += std::max(now - last_call_ - timing_.beat / kChecksPerBeat, Instant(0));
  last_call_ = now;
  return now - lag_;
}

void Leases::set_expiry(model::NodeId node, Instant expiry) {
  by_expiry_.erase({std::exchange(expires_[node], expiry), node});
  by_expiry_.emplace(expiry, node);
}

Instant Leases::end_after_crowd() const {
  const Instant end = by_expiry_.begin()->first;
  return std::clamp(crowded_until_, end, end + timing_.spread * kSpreadsOverdueMax);
}

Instant Leases::next_expiry() const {
  const auto [end, node] = *by_expiry_.begin();
  if (extended_.contains(node)) return end_after_crowd();
  return std::max(end_after_crowd(), std::min(reconnecting_until_, end + timing_.lease()));
}

void Leases::note_arrival(Instant now) {
  const Instant time = attentive_time(now);
  crowded_until_ = std::min(std::max(crowded_until_, time) + kCrowdGap,
                            time + timing_.spread * kSpreadsAfterCrowd);
}

void Leases::suspend(model::NodeId node, Instant now) {
  renew(node, now);
  Suspension& suspension = suspended_[node];
  if (suspension.calls++ == 0) suspension.expiry = expires_[node];
  renew(node, now, kAwayMax);
}

void Leases::resume(model::NodeId node, Instant now) {
  note_arrival(now);
  if (const auto found = suspended_.find(node); found != suspended_.end()) {
    if (--found->second.calls > 0) return;
    set_expiry(node, suspended_.extract(found).mapped().expiry);
  }
  renew(node, now);
}

void Leases::renew(model::NodeId node, Instant now, std::chrono::nanoseconds keep) {
  const Instant until = attentive_time(now) + std::max(timing_.lease(), keep);
  // A node that has announced downtime counts as alive for longer than usual. A delayed heartbeat
  // that arrives after the announcement must not shorten that time.
  if (extended_.erase(node) != 0 || until > expires_[node]) set_expiry(node, until);
}

void Leases::forget(model::NodeId node) {
  if (const auto lease = expires_.extract(node)) by_expiry_.erase({lease.mapped(), node});
  extended_.erase(node);
}

// Counts the silent nodes by inferring each node's last heartbeat from its lease's expiry time.
// That doesn't work for a node whose lease was extended, as for an announced restart. Such a node
// isn't sending heartbeats, so it always counts as silent.
bool Leases::most_are_silent(Instant time, std::chrono::nanoseconds silence) const {
  const Instant fresh = time + timing_.lease();
  size_t count = extended_.size();
  for (auto it = by_expiry_.begin(); it != by_expiry_.end() && it->first <= fresh - silence; ++it)
    count += !extended_.contains(it->second);
  for (auto it = by_expiry_.rbegin(); it != by_expiry_.rend() && it->first > fresh; ++it)
    count += !extended_.contains(it->second);
  return count >= 2 && 2 * count > expires_.size();
}

// If most nodes stop sending heartbeats at once, a network fault is likelier than node failures, so
// this gives them more time before they are marked down. It extends each lease that expires within
// one heartbeat period, which covers all nodes that were cut off at the same moment. No lease is
// extended twice. Returns the nodes whose leases were extended.
std::vector<model::NodeId> Leases::extend_if_most_are_silent(Instant time) {
  if (!most_are_silent(time, timing_.lease() - timing_.beat)) return {};
  std::vector<model::NodeId> silent;
  for (const auto& [expiry, node] : by_expiry_) {
    if (expiry > time + timing_.beat) break;
    if (!extended_.contains(node)) silent.push_back(node);
  }
  for (const model::NodeId node : silent) {
    set_expiry(node, expires_[node] + timing_.beat * kBeatsOfSuspicion);
    extended_.insert(node);
  }
  std::ranges::sort(silent);
  return silent;
}

Expiry Leases::expire(Instant now) {
  const Instant time = attentive_time(now);
  const auto one_is_due = [&] { return !by_expiry_.empty() && next_expiry() <= time; };
  Expiry result;
  if (extended_.empty()) wide_outage_ = false;
  if (most_are_silent(time, timing_.beat * kLateBeatPercent / 100))
    reconnecting_until_ = time + timing_.beat * kBeatsToReconnect;
  if (!by_expiry_.empty() && end_after_crowd() <= time)
    result.extended = extend_if_most_are_silent(time);
  while (one_is_due() && result.expired.size() < kExpiriesMax) {
    const model::NodeId node = result.expired.emplace_back(by_expiry_.begin()->second);
    wide_outage_ |= extended_.size() >= kWideOutageNodesMin &&
                    100 * extended_.size() > kWideOutagePercent * expires_.size();
    if (wide_outage_ && extended_.contains(node)) result.in_wide_outage.insert(node);
    forget(node);
  }
  std::ranges::sort(result.expired);
  return result;
}

std::optional<Instant> Leases::next_check() const {
  if (by_expiry_.empty()) return std::nullopt;
  // At a multiple of the period, the check shares its wake-up with raft's heartbeat.
  const std::chrono::nanoseconds period = timing_.beat / kChecksPerBeat;
  return std::min(next_expiry() + lag_, last_call_ - last_call_ % period + period);
}

}  // namespace skep::dispatcher
