// A change of a numbered set of entries, as the *_apply operations of networks and balancers take
// it.
//
// A change may be of any size. The typed clients send a large full set in pages. They reject a
// delta that doesn't fit in one message with ErrorKind::precondition, just as a driver rejects a
// delta whose base it lacks. In both cases the caller sends the full set.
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
