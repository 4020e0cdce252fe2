// Leases by node and by expiry. Each new session asks for the next expiry, so that must not scan.
// SPDX-License-Identifier: Apache-2.0
#include "core/dispatcher/leases.hpp"

#include <algorithm>

namespace skep::dispatcher {

void Leases::renew(model::NodeId node, Instant now, std::chrono::nanoseconds keep) {
  const Instant until = now + std::max(lease_, keep);
  Instant& expiry = expires_[node];
  by_expiry_.erase({expiry, node});
  // A heartbeat that was in flight must not shorten the lease granted by an `away`.
  expiry = std::max(expiry, until);
  by_expiry_.emplace(expiry, node);
}

void Leases::forget(model::NodeId node) {
  if (const auto lease = expires_.extract(node)) by_expiry_.erase({lease.mapped(), node});
}

std::vector<model::NodeId> Leases::expire(Instant now) {
  const std::optional<Instant> due = next_expiry();
  if (due && now > *due + beat_) {
    for (const auto& [node, expiry] : expires_) renew(node, now);
    return {};
  }
  std::vector<model::NodeId> gone;
  while (!by_expiry_.empty() && by_expiry_.begin()->first <= now) {
    gone.push_back(by_expiry_.begin()->second);
    forget(gone.back());
  }
  std::ranges::sort(gone);
  return gone;
}

std::optional<Instant> Leases::next_expiry() const {
  if (by_expiry_.empty()) return std::nullopt;
  return by_expiry_.begin()->first;
}

}  // namespace skep::dispatcher
