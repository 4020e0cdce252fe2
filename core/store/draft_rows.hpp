// A Draft's rows of one object type: its own, falling back to the base's.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <string>

#include "core/store/view.hpp"

namespace skep::store {

template <class T>
class DraftRows : public virtual RowsOf<T> {
 public:
  using Walk = typename RowsOf<T>::Walk;

  // `base` must outlive this.
  explicit DraftRows(const RowsOf<T>& base) : base_(base) {}

  Row<T> find(IdOf<T> id) const final {
    const auto it = own.find(id);
    return it == own.end() ? base_.find(id) : it->second;
  }

  // Merges the base's rows and the draft's in order.
  void walk_from(IdOf<T> from, const Walk& visit) const final {
    auto next = own.lower_bound(from);
    bool more = true;
    const auto own_before = [&](const IdOf<T>* id) {
      for (; more && next != own.end() && (id == nullptr || next->first < *id); ++next) {
        if (next->second) more = visit(next->second);
      }
    };
    base_.walk_from(from, [&](const Row<T>& row) {
      own_before(&row->id);
      if (more && own.count(row->id) == 0) more = visit(row);
      return more;
    });
    own_before(nullptr);
  }

  std::map<IdOf<T>, Row<T>> own;  // null: erased here

 private:
  const RowsOf<T>& base_;
};

}  // namespace skep::store
