// Tracks tasks that wait for a time or for another task to terminate, whichever comes first.
//
// Thousands of tasks may be waiting out their restart delay, and the planner runs on every node
// report. Due tasks are therefore looked up by time and by the terminated task, never by scanning.
// Tasks with the same time are ordered by id.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <optional>
#include <set>
#include <utility>

#include "core/store/view.hpp"

namespace skep::planner {

class Deadlines {
 public:
  // Makes `task` due at `when`, or when `other` (if set) terminates. Replaces any earlier entry for
  // `task`.
  void set(model::TaskId task, std::optional<model::WallTime> when, model::TaskId other = {});
  void erase(model::TaskId task);

  // Marks the tasks waiting for `other` as due, because it has terminated or is about to.
  void over(model::TaskId other);
  // Returns the due tasks in id order. A task stays due until it is erased or set again, but tasks
  // made due by over() are returned only once. `allowed` limits how many expired deadlines are
  // returned: each reduces it by the task's weight, which is 1 unless the spec is large.
  std::set<model::TaskId> due(const store::View& view, model::WallTime now, size_t& allowed);
  // The earliest deadline of any task. A task that is due early, because the task that it waited
  // for has ended (over()), doesn't make this time earlier.
  std::optional<model::WallTime> next() const;

 private:
  struct Entry {
    std::optional<model::WallTime> when;
    model::TaskId other;
  };
  std::map<model::TaskId, Entry> entries_;
  std::set<std::pair<model::WallTime, model::TaskId>> by_time_;
  std::set<std::pair<model::TaskId, model::TaskId>> by_other_;  // other, task
  std::set<model::TaskId> due_now_;
};

}  // namespace skep::planner
