// Bounds the work on one draft, so that a large decision is made in steps.
//
// The unit is the reading of one row. It is counted and not timed, so the same input gives the same
// steps on every machine. Writes are charged automatically. Work is only ever checked between two
// pieces, so the last piece may overdraw.
//
// The draft also counts visits, which finds the scans that nobody charges. They don't make a budget
// spent(): work that begins with a large scan would then never advance.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>

#include "core/store/draft.hpp"

namespace skep::store {

// A written row is also shown to every module, encoded and applied.
inline constexpr size_t kReadsPerWrite = 4;
inline constexpr size_t kVisitsPerRead = 8;

class Budget {
 public:
  // `draft` must outlive this.
  Budget(const Draft& draft, size_t reads)
      : draft_(draft),
        allowed_(reads),
        writes_before_(draft.writes()),
        visits_before_(draft.visits()) {}

  // From now on, the rows are tasks of this weight.
  void set_weight(size_t weight) { weight_ = weight; }
  void charge(size_t reads) { reads_ += reads * weight_; }
  size_t used() const { return reads_ + kReadsPerWrite * (draft_.writes() - writes_before_); }
  size_t left() const { return allowed_ - std::min(allowed_, used()); }
  bool spent() const { return left() == 0; }
  // As used() and spent(), but with the visits. For callers that have advanced already.
  size_t cost() const {
    return std::max(used(), (draft_.visits() - visits_before_) / kVisitsPerRead);
  }
  bool overrun() const { return cost() >= allowed_; }
  // How many rows may still be written; at least one, so that work always advances.
  size_t writes_left() const { return std::max<size_t>(left() / kReadsPerWrite / weight_, 1); }

 private:
  const Draft& draft_;
  size_t allowed_;
  size_t writes_before_;
  size_t visits_before_;
  size_t weight_ = 1;
  size_t reads_ = 0;
};

}  // namespace skep::store
