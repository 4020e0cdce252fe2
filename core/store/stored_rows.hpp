// The committed rows of one object type.
//
// The Store has one per type as a private base and changes them only in apply(). It keeps the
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

  TableOf<T> table;
};

}  // namespace skep::store
