// A pool of free numbers: addresses, subnets, VXLAN ids or ports.
//
// They are stored as ranges, so an unused /8 is one entry, and finding a number costs the same
// however many are allocated. The search starts after the last allocated number and wraps around:
// with 2..6 free and 4 allocated last, the order is 5, 6, 2, 3, 4. This delays reuse.
//
// The rules: docs/reference/semantics.md#network-allocation
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <map>
#include <optional>

namespace skep::allocator {

class NumberPool {
 public:
  // Both ends are inclusive. Adding a free number or removing a taken one has no effect.
  void add(uint32_t first, uint32_t last);
  void remove(uint32_t first, uint32_t last);
  void add(uint32_t number) { add(number, number); }
  void remove(uint32_t number) { remove(number, number); }

  // The first free number above `last`, else the lowest. It stays free until it is removed.
  std::optional<uint32_t> next_after(uint32_t last) const;
  bool contains(uint32_t number) const { return next_after(number - 1) == number; }
  bool empty() const { return ranges_.empty(); }
  // Counts the free numbers, in time linear in the number of ranges.
  uint64_t size() const;

 private:
  std::map<uint32_t, uint32_t> ranges_;  // last number -> first; ranges are never adjacent
};

}  // namespace skep::allocator
