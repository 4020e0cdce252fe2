// Adjusts the timestamps in rows after a jump (a *step*) of the leader's clock.
//
// Restart delays, update monitors, grace periods and volume leases run from timestamps in rows. If
// the clock goes back a year, they would last a year. If it goes forward, they would all end at
// once. So future times, and those of the last hour, shift with the clock. Older times stay, unless
// they would then come after the shifted ones: in that case they are squeezed in just before them,
// in their order. A service's dates change only if they would lie in the future.
//
// With a step from 2027-06-01 12:00 to 2026-06-01 12:00:
//
//   a task's start_at    2027-06-01 12:05   becomes 2026-06-01 12:05
//   its created_at       2027-05-20         becomes 2026-06-01 10:59:59.97
//   an older task's      2026-03-01         stays
//
// Events, secrets, configs, networks and volumes keep the dates that the wrong clock gave them.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/store/state.hpp"

namespace skep::store {

struct ClockStep {
  model::WallTime from;  // the cluster's time just before the step
  model::WallTime to;

  // Returns `time` adjusted for this jump of the clock. Use it for timestamps that start or end a
  // wait, or that are compared with other timestamps. Zero (unset) stays zero.
  model::WallTime timer(model::WallTime time) const;
  // Adjusts a timestamp for the clock's jump. Use it for timestamps from which no timeout or delay
  // is computed, such as a creation date. Zero (unset) stays zero.
  model::WallTime date(model::WallTime time) const;

  // Adjusts the timestamps in every row of a table for the clock's jump. Row versions don't change.
  void move(TableOf<model::Task>& tasks) const;
  void move(TableOf<model::Service>& services) const;
  void move(TableOf<model::Node>& nodes) const;
  void move(TableOf<model::Data>& all) const;
  void move(TableOf<model::Operation>& holds) const;
  void move(TableOf<model::Standby>& standbys) const;
  void move(TableOf<model::StackRevision>& revisions) const;
  void move(Table<uint64_t, Row<AnsweredRequest>>& answers) const;
  // Other tables stay unchanged, because no logic depends on their timestamps.
  template <class Other>
  void move(Other&) const {}
};

}  // namespace skep::store
