// A change of a numbered set of entries, as the *_apply operations of networks and balancers take it.
//
// It may have any size. The typed clients send a large full set in pages, and refuse a difference
// that doesn't fit one message with ErrorKind::precondition, as a driver refuses one whose base it
// doesn't have. In both cases the caller sends the full set.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace skep::drivers {

template <class Entry>
struct NumberedChange {
  int64_t base_generation = 0;  // 0: `upsert` is the full set
  int64_t generation = 0;
  std::vector<Entry> upsert;
  std::vector<std::string> remove;  // keys
};

}  // namespace skep::drivers
