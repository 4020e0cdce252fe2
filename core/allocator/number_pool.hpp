// The free numbers of some kind: addresses, subnets, VXLAN ids or ports.
//
// They are kept as ranges, so an empty /8 is one entry, and finding a number costs the same in a
// nearly full pool as in an empty one. The search starts behind the number given last and wraps
// around: with 2..6 free and 4 given last, the order is 5, 6, 2, 3, 4. So numbers are reused late.
//
// The rules: docs/semantics.md#network-allocation
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <map>
#include <optional>

namespace skep::allocator {

class NumberPool {
 public:
  // Both ends are included. Numbers that are already free, or already taken, stay so.
  void add(uint32_t first, uint32_t last);
  void remove(uint32_t first, uint32_t last);
  void add(uint32_t number) { add(number, number); }
  void remove(uint32_t number) { remove(number, number); }

  // The first free number above `last`, else the lowest. It stays free until it is removed.
  std::optional<uint32_t> next_after(uint32_t last) const;
  bool empty() const { return ranges_.empty(); }
  // Costs the number of ranges.
  uint64_t size() const;

 private:
  std::map<uint32_t, uint32_t> ranges_;  // the first number by the last; they never touch
};

}  // namespace skep::allocator
