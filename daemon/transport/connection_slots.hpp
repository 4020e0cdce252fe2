// Limits the number of connections, and shares it fairly among their sources (addresses or nodes).
//
// A plain limit would let one source take all connections and keep them. Always evicting the oldest
// connection would be no better: when thousands of nodes reconnect at once, no handshake would live
// long enough to finish. So at the limit, a new connection
//  1. replaces the oldest one of the source that has the most, if that evens out their shares;
//  2. else replaces the oldest one of all, if that is stale (older than a configured age);
//  3. else is refused, and its client retries.
// A source at its own limit can replace only its own stale connections.
//
// Does no I/O; the time is passed in.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "daemon/base/clock.hpp"

namespace skep::transport {

struct SlotLimits {
  size_t total = 1;
  size_t per_source = 1;
  size_t guaranteed = 1;  // rule 1 leaves a source at least this many
  std::optional<std::chrono::milliseconds> stale_after;  // absent: never
};

class ConnectionSlots {
 public:
  using TimePoint = base::MonoTime;
  using Id = uint64_t;  // increases, so the lowest is the oldest

  // Requires: both limits are above zero.
  explicit ConnectionSlots(SlotLimits limits) : limits_(limits) {}

  // Admits a connection, or returns nullopt if it is refused. If a later connection displaces this
  // one, acquire() calls `evict`, which must close it.
  std::optional<Id> acquire(const std::string& source, TimePoint now, std::function<void()> evict);
  // Stops counting a connection against the limits. Does nothing if it was already evicted.
  void release(Id id);
  size_t held_by(const std::string& source) const;

 private:
  struct Slot {
    std::string source;
    TimePoint since;
    std::function<void()> evict;
  };

  std::optional<Id> victim_for(const std::string& source, TimePoint now) const;

  SlotLimits limits_;
  Id last_id_ = 0;
  std::map<Id, Slot> slots_;
  std::map<std::string, std::set<Id>> by_source_;  // no set is empty
};

}  // namespace skep::transport
