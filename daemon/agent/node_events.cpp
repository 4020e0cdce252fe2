// Subscribers are called in the order in which they subscribed.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/node_events.hpp"

#include <utility>
#include <vector>

namespace skep::agent {

NodeEvents::NodeEvents(std::function<model::WallTime()> clock) : clock_(std::move(clock)) {}

uint64_t NodeEvents::subscribe(std::function<void(const NodeEvent&)> sink) {
  sinks_.emplace(next_sink_, std::move(sink));
  return next_sink_++;
}

void NodeEvents::unsubscribe(uint64_t subscription) {
  sinks_.erase(subscription);
}

void NodeEvents::publish(NodeEvent event) {
  if (!event.time) event.time = clock_();
  // Iterate over a copy of the ids: a sink may unsubscribe itself or others.
  std::vector<uint64_t> numbers;
  for (const auto& [number, sink] : sinks_) numbers.push_back(number);
  for (const uint64_t number : numbers) {
    const auto at = sinks_.find(number);
    if (at == sinks_.end()) continue;
    const std::function<void(const NodeEvent&)> sink = at->second;
    sink(event);
  }
}

}  // namespace skep::agent
