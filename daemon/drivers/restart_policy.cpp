// Computes the delay before a driver's restart, and when its circuit breaker opens.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/restart_policy.hpp"

#include <algorithm>

namespace skep::drivers {

RestartPolicy::Milliseconds RestartPolicy::lost(TimePoint now, Milliseconds uptime) {
  losses_.push_back(now);
  while (now - losses_.front() > kWindow) losses_.pop_front();
  if (uptime >= kStableUptime) {
    next_ = Milliseconds(0);
    if (on_trial_) losses_ = {now};
    on_trial_ = false;
  }
  if (uptime.count() > 0 || !down_since_) down_since_ = now;
  if (on_trial_ || losses_.size() >= kLossesMax || now - *down_since_ >= kOutageMax) {
    open_ = true;
    on_trial_ = true;
    return kOpenFor;
  }
  const Milliseconds wait = next_;
  next_ = std::clamp(next_ * 2, kWaitMin, kWaitMax);
  return wait;
}

size_t RestartPolicy::losses(TimePoint now) const {
  return static_cast<size_t>(std::count_if(losses_.begin(), losses_.end(),
                                           [&](TimePoint loss) { return now - loss <= kWindow; }));
}

}  // namespace skep::drivers
