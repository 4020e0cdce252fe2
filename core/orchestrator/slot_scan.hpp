// Iterates over a service's slots incrementally: visits each slot once, and again when it changes.
//
// Callers use it to keep their own summary of the slots up to date. The first scan may take several
// batches, and the service may change in between. This class only tracks which slots are still due.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <set>

#include "core/store/budget.hpp"

namespace skep::orchestrator {

class SlotScan {
 public:
  void slot_changed(model::Slot slot) {
    if (reached_end_ || (last_ && slot <= *last_)) changed_.insert(slot);
  }

  // Calls `read(slot)` for each slot of the service that this scan hasn't visited yet or that has
  // changed since, even if the slot has no task left. Returns false if the work limit `budget` was
  // reached first.
  template <class Read>
  bool catch_up(const store::View& view, model::ServiceId service, store::Budget& budget,
                const Read& read) {
    for (; !changed_.empty() || !reached_end_; budget.charge(1)) {
      if (budget.spent()) return false;
      if (!changed_.empty()) {
        read(model::Slot(changed_.extract(changed_.begin()).value()));
      } else if ((last_ = view.next_slot(service, last_))) {
        read(*last_);
      } else {
        reached_end_ = true;
      }
    }
    return true;
  }

 private:
  std::optional<model::Slot> last_;  // the last slot that the first reading has reached
  bool reached_end_ = false;
  std::set<model::Slot> changed_;
};

}  // namespace skep::orchestrator
