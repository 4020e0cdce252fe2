// Finds a node for each task that has none.
//
// Tasks with the same service and spec are placed as a group (core/scheduler/scheduler.hpp). Pending
// tasks must not slow down anything else. So when a task ends, a group that fits nowhere is tested on
// that task's node alone. When a node changes, it is retried only until no node is left: the tasks
// behind the first hundred keep the reason that they were given earlier.
//
// The rules: docs/semantics.md#placement
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>

#include "core/planner/module.hpp"
#include "core/scheduler/scheduler.hpp"

namespace skep::planner {

class Placement final : public Module {
 public:
  std::string_view name() const override { return "placement"; }
  void start(const store::View& view) override;
  void load_task(const store::View& view, const store::Row<model::Task>& task) override;
  void load_claim(const store::View& view, const store::Row<model::VolumeClaim>& claim) override;
  void follow(const store::View& view, const store::RowChange& change) override;
  void decide(store::Draft& draft, model::WallTime now, Turn& turn) override;
  std::optional<model::WallTime> next_deadline() const override { return retry_at_; }

 private:
  struct Group {
    bool goes_anywhere = true;  // its tasks are neither pinned nor have local volumes
    bool has_volumes = false;
    store::TasksBySlot tasks;    // low slots first, so that a partial placement fills 1..n
    store::TasksBySlot untried;  // some of those
    // As the scheduler has reported them.
    bool full = false;
    bool wants_room = false;
    std::set<model::NodeId> freed;                           // since it was full
    bool retry = false;                                      // all tasks are to be tried again
    std::optional<store::TasksBySlot::key_type> retry_from;  // a retry is under way

    // Returns about `count` tasks that are to be tried now.
    store::TasksBySlot take_batch(size_t count);
  };

  void follow_node(const store::Replaced<model::Node>& change);
  void follow_task(const store::View& view, const store::Replaced<model::Task>& change);
  void retry(const model::SpecKey& key, Group& group);
  void offer_freed_nodes(const model::SpecKey& key, Group& group);
  // Returns whether the group has nothing left to try.
  bool place(store::Draft& draft, const model::SpecKey& key, model::WallTime now,
             store::Budget& budget);

  scheduler::Indexes indexes_;
  std::map<model::SpecKey, Group> groups_;
  // By `goes_anywhere` first, or such tasks might take the room of those that have no choice.
  DueSet<std::pair<bool, model::SpecKey>> due_;
  std::set<model::NodeId> freed_;            // a task there has ended or is about to
  bool retry_all_ = false;                   // any node may take more than before
  std::optional<model::WallTime> retry_at_;  // a task may stop waiting for its home then
  // Rows that the scheduler already counted while placing, in the order of the journal.
  std::deque<store::Row<model::Task>> counted_;
};

}  // namespace skep::planner
