// Leases by node and by expiry. They are checked ten times a second, so a check must not scan.
// SPDX-License-Identifier: Apache-2.0
#include "core/dispatcher/leases.hpp"

#include <algorithm>

namespace skep::dispatcher {

Instant Leases::attentive_time(Instant now) {
  lag_ += std::max(now - last_call_ - beat_ / kChecksPerBeat, Instant(0));
  last_call_ = now;
  return now - lag_;
}

void Leases::set_expiry(model::NodeId node, Instant expiry) {
  by_expiry_.erase({std::exchange(expires_[node], expiry), node});
  by_expiry_.emplace(expiry, node);
}

void Leases::renew(model::NodeId node, Instant now, std::chrono::nanoseconds keep) {
  const Instant until = attentive_time(now) + std::max(beat_ * kBeatsPerLease, keep);
  // A heartbeat that was in flight must not shorten the lease granted by an `away`.
  if (extended_.erase(node) != 0 || until > expires_[node]) set_expiry(node, until);
}

void Leases::forget(model::NodeId node) {
  if (const auto lease = expires_.extract(node)) by_expiry_.erase({lease.mapped(), node});
  extended_.erase(node);
}

// Heartbeats are spread over one period, so leases that were cut off together end within one too.
std::vector<model::NodeId> Leases::extend_if_most_are_silent(Instant time) {
  std::vector<model::NodeId> silent;
  for (const auto& [expiry, node] : by_expiry_) {
    if (expiry > time + beat_) break;
    if (!extended_.contains(node)) silent.push_back(node);
  }
  const size_t count = silent.size() + extended_.size();
  if (count < 2 || 2 * count <= expires_.size()) return {};
  for (const model::NodeId node : silent) {
    set_expiry(node, expires_[node] + beat_ * kBeatsOfSuspicion);
    extended_.insert(node);
  }
  std::ranges::sort(silent);
  return silent;
}

Expiry Leases::expire(Instant now) {
  const Instant time = attentive_time(now);
  const auto one_is_due = [&] { return !by_expiry_.empty() && by_expiry_.begin()->first <= time; };
  Expiry result;
  if (one_is_due()) result.extended = extend_if_most_are_silent(time);
  while (one_is_due()) {
    result.expired.push_back(by_expiry_.begin()->second);
    forget(result.expired.back());
  }
  std::ranges::sort(result.expired);
  return result;
}

std::optional<Instant> Leases::next_check() const {
  if (by_expiry_.empty()) return std::nullopt;
  return std::min(by_expiry_.begin()->first + lag_, last_call_ + beat_ / kChecksPerBeat);
}

}  // namespace skep::dispatcher
