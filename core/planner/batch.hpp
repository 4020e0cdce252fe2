// A *batch* is one run of the planner, and becomes one transaction. Each module has an allowance
// for it.
//
// Only work that fans out is limited: all slots of a service, all pending tasks, all deadlines, all
// rows after an election. What follows from one changed task or node is still decided in the same
// batch, so the modules can rely on each other there. The queue bounds how many of such changes a
// batch gets.
//
// New work and the backlog have an allowance each. So a small service is created at once while a
// thousand large ones wait, and the large ones advance however much new work arrives
// (docs/decisions/0077).
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <deque>
#include <set>
#include <utility>

#include "core/store/budget.hpp"

namespace skep::planner {

// A module's allowance for one batch, in reads (core/store/budget.hpp): about 600 new tasks, or ten
// milliseconds.
inline constexpr size_t kBatchReads = 3000;

// What one module may still do in this batch.
struct Batch {
  explicit Batch(size_t reads = kBatchReads)
      : fresh(reads), backlog(reads), deadlines(reads / store::kReadsPerWrite + 1) {}

  size_t fresh;      // reads for work that came up in this batch
  size_t backlog;    // reads for older work
  size_t deadlines;  // how many passed deadlines the module may handle
  bool unfinished = false;
};

// The things that a module has yet to check.
template <class Key>
class DueSet {
 public:
  // Has no effect on a key that waits in the backlog.
  void insert(const Key& key) {
    if (!deferred_.contains(key)) fresh_.insert(key);
  }
  // Puts the key into the backlog, for work that isn't urgent.
  void defer(const Key& key) {
    if (deferred_.insert(key).second) backlog_.push_back(key);
  }

  // Calls `check(key, budget)` for the new keys in order, and then for the backlog in rotation.
  // `check` returns whether it is done with the key, and must advance if the budget isn't spent.
  template <class Check>
  void work_off(const store::Draft& draft, Batch& batch, const Check& check) {
    const auto attempt = [&](Key key, size_t share, size_t& allowance) {
      store::Budget budget(draft, std::min(share, allowance));
      if (allowance == 0 || !check(key, budget)) defer(key);
      allowance -= std::min(allowance, budget.cost() + 1);
    };
    size_t waiting = fresh_.size();
    for (const Key& key : std::exchange(fresh_, {}))
      attempt(key, std::max(batch.fresh / waiting--, kShareMin), batch.fresh);
    for (; !backlog_.empty() && batch.backlog > 0; backlog_.pop_front()) {
      deferred_.erase(backlog_.front());
      attempt(backlog_.front(), batch.backlog, batch.backlog);
    }
    batch.unfinished |= !backlog_.empty();
  }

 private:
  static constexpr size_t kShareMin = 400;  // enough for a usual service

  std::set<Key> fresh_;
  std::deque<Key> backlog_;
  std::set<Key> deferred_;  // the keys of backlog_, for lookup
};

}  // namespace skep::planner
