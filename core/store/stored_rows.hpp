// The committed rows of one object type: its table and, for a Named type, its name index.
//
// The Store has one per type as a private base and changes them only in apply(). It keeps any other
// indexes itself.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/store/state.hpp"
#include "core/store/view.hpp"

namespace skep::store {

template <class T>
class StoredRows : public virtual RowsOf<T> {
 public:
  Row<T> find(IdOf<T> id) const final {
    const Row<T>* row = table.find(id);
    return row == nullptr ? nullptr : *row;
  }
  void walk_from(IdOf<T> from, const typename RowsOf<T>::Walk& visit) const final {
    table.walk(from, [&](const IdOf<T>&, const Row<T>& row) { return visit(row); });
  }
  Row<T> find_named(std::string_view name) const final {
    const IdOf<T>* id = ids_.find(lower_case(name));
    return id == nullptr ? nullptr : find(*id);
  }

  // Called when a row is added (before null), changed or removed (after null).
  void index_name(const Row<T>& before, const Row<T>& after) {
    if constexpr (Named<T>) {
      if (before && after && Noun<T>::name(*before) == Noun<T>::name(*after)) return;
      if (before) {
        const std::string name = lower_case(Noun<T>::name(*before));
        const IdOf<T>* id = ids_.find(name);
        if (id != nullptr && *id == before->id) ids_.erase(name);
      }
      if (after) ids_.at(lower_case(Noun<T>::name(*after))) = after->id;
    }
  }

  TableOf<T> table;

 private:
  Table<std::string, IdOf<T>> ids_;  // by name in lower case
};

}  // namespace skep::store
