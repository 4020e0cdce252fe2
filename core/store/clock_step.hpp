// Moves the stored times that decisions count from, when the leader's clock was set.
//
// Restart delays, update monitors, grace periods and holds count from times in rows. If the clock
// goes back a year, they would last a year. If it goes forward, they would all end at once. So the
// times of the last hour, and the deadlines, move with the clock. Older times stay, unless they
// would then be later than those: they are packed just before them, in their order. The dates of
// services move only out of the future.
//
// With a step from 2027-06-01 12:00 to 2026-06-01 12:00:
//
//   a task's start_at    2027-06-01 12:05   becomes 2026-06-01 12:05
//   its created_at       2027-05-20         becomes 2026-06-01 10:59:59.97
//   an older task's      2026-03-01         stays
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/store/state.hpp"

namespace skep::store {

struct ClockStep {
  model::WallTime from;  // the cluster's time just before the step
  model::WallTime to;

  // The new value of a time that decisions count from or compare. Zero stays zero.
  model::WallTime timer(model::WallTime time) const;
  // The new value of a date that no wait counts from. Zero stays zero.
  model::WallTime date(model::WallTime time) const;

  // Replaces the rows whose times move. They keep their versions. Reads every row.
  void move(TableOf<model::Task>& tasks) const;
  void move(TableOf<model::Service>& services) const;
  void move(TableOf<model::Node>& nodes) const;
  void move(TableOf<model::VolumeClaim>& claims) const;
  void move(TableOf<model::VolumeLease>& holds) const;
  void move(Table<uint64_t, Row<AnsweredRequest>>& answers) const;
  // No decision reads the times of other rows.
  template <class Other>
  void move(Other&) const {}
};

}  // namespace skep::store
