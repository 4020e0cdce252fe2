// Events about this node's containers, images and volumes, as `docker events` shows them.
//
// Events are delivered synchronously and in order, on the event loop. A subscriber must not block.
// It may unsubscribe during its callback. Nothing is stored: the API keeps the history.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "core/model/objects.hpp"

namespace skep::agent {

struct NodeEvent {
  std::string type;    // "container", "image", "volume"
  std::string action;  // "create", "start", "die", "stop", "kill", "destroy", "exec_start: CMD",
                       // "pull", ...
  std::string id;
  model::Labels attributes;  // name, image, exitCode, labels
  model::WallTime time;
};

// Subscribers are called in the order in which they subscribed.
class NodeEvents {
 public:
  explicit NodeEvents(std::function<model::WallTime()> clock) : clock_(std::move(clock)) {}

  // Calls `sink` for every event published from now on. Returns an id to pass to unsubscribe().
  uint64_t subscribe(std::function<void(const NodeEvent&)> sink) {
    sinks_.emplace(next_sink_, std::move(sink));
    return next_sink_++;
  }

  void unsubscribe(uint64_t subscription) { sinks_.erase(subscription); }

  // Sends `event` to all subscribers. If its time is unset, sets it to the current time.
  void publish(NodeEvent event) {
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

 private:
  std::function<model::WallTime()> clock_;
  std::map<uint64_t, std::function<void(const NodeEvent&)>> sinks_;
  uint64_t next_sink_ = 1;
};

}  // namespace skep::agent
