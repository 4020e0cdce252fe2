// Limits the work that each planner module does in a *batch*: one run of the planner, which becomes
// one transaction.
//
// Only work that fans out is limited: all slots of a service, all pending tasks, all deadlines, all
// rows after an election. The consequences of one changed task or node are always decided in the
// same batch, so modules can rely on that. The request queue limits such changes per batch.
//
// New work and the backlog from earlier batches have separate budgets. So a small service is
// created at once while a thousand large ones wait, and the large ones advance however much new
// work arrives.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <deque>
#include <set>
#include <utility>

#include "core/store/budget.hpp"

namespace skep::planner {

// How much work each planner module may do in one Planner::run(), counted in reads of stored
// objects (core/store/budget.hpp). This is enough for about 600 new tasks, and takes about ten
// milliseconds.
inline constexpr size_t kBatchReads = 3000;

// The work budget that one planner module has left in this batch.
struct Batch {
  explicit Batch(size_t reads = kBatchReads)
      : fresh(reads), backlog(reads), deadlines(reads / store::kReadsPerWrite + 1) {}

  size_t fresh;      // reads for work that came up in this batch
  size_t backlog;    // reads for older work
  size_t deadlines;  // how many passed deadlines the module may handle
  bool unfinished = false;
};

// A planner module's work queue of keys, such as service ids. Unfinished keys go to a backlog.
template <class Key>
class DueSet {
 public:
  // Queues the key as new work, unless it is already in the backlog.
  void insert(const Key& key) {
    if (!deferred_.contains(key)) fresh_.insert(key);
  }
  // Puts the key into the backlog, for work that isn't urgent.
  void defer(const Key& key) {
    if (deferred_.insert(key).second) backlog_.push_back(key);
  }

  // Calls `check(key, budget)` for each newly added key in order, and then round-robin for the keys
  // that were deferred. `check` returns true if it has finished the key; otherwise the key is
  // deferred. `check` must make progress if any budget is left.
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
