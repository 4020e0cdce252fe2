// Sinks are called in the order in which they subscribed.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/event_subscribers.hpp"

#include <utility>

namespace skep::membership {

uint64_t EventSubscribers::subscribe(std::function<void(const ClusterEvent&)> sink) {
  sinks_[++last_sink_] = std::move(sink);
  return last_sink_;
}

void EventSubscribers::unsubscribe(uint64_t subscription) {
  sinks_.erase(subscription);
}

void EventSubscribers::publish(const ClusterEvent& event) {
  const auto sinks = sinks_;  // a sink may unsubscribe
  for (const auto& [id, sink] : sinks) sink(event);
}

}  // namespace skep::membership
