// What an applied transaction did to the rows.
//
// Consumers (planner, dispatcher, event stream) receive each row before and after the change. A
// null `before` is a creation, a null `after` a deletion.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <variant>
#include <vector>

#include "core/store/view.hpp"

namespace skep::store {

template <class T>
struct Replaced {
  Row<T> before;
  Row<T> after;

  // The row after the change, or before it if it was deleted.
  const T& row() const { return after ? *after : *before; }
};

using RowChange = OfEachNoun<std::variant, Replaced>;

// One applied transaction.
struct Applied {
  uint64_t version = 0;  // the raft index
  model::WallTime time;
  std::vector<RowChange> changes;
};

}  // namespace skep::store
