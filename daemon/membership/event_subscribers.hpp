// The subscribers to cluster events. They are kept outside the Manager, so that an event stream
// survives a restart of the Manager and may be opened before there is one.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <functional>
#include <map>

#include "daemon/manager/control.hpp"

namespace skep::membership {

class EventSubscribers {
 public:
  using ClusterEvent = manager::Control::ClusterEvent;

  // Returns the number to pass to unsubscribe().
  uint64_t subscribe(std::function<void(const ClusterEvent&)> sink);
  void unsubscribe(uint64_t subscription);
  // Calls every sink before it returns.
  void publish(const ClusterEvent& event);

 private:
  std::map<uint64_t, std::function<void(const ClusterEvent&)>> sinks_;
  uint64_t last_sink_ = 0;
};

}  // namespace skep::membership
