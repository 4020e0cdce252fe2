// Implements NumberPool. Ranges are keyed by their last number, so lower_bound() finds the range
// that may contain a number.
// SPDX-License-Identifier: Apache-2.0
#include "core/allocator/number_pool.hpp"

#include <algorithm>

namespace skep::allocator {

void NumberPool::add(uint32_t first, uint32_t last) {
  auto range = ranges_.lower_bound(first == 0 ? 0 : first - 1);
  while (range != ranges_.end() && range->second <= uint64_t{last} + 1) {
    const auto [to, from] = *range;
    first = std::min(first, from);
    last = std::max(last, to);
    range = ranges_.erase(range);
  }
  ranges_.emplace(last, first);
}

void NumberPool::remove(uint32_t first, uint32_t last) {
  auto range = ranges_.lower_bound(first);
  while (range != ranges_.end() && range->second <= last) {
    const auto [to, from] = *range;
    range = ranges_.erase(range);
    if (from < first) ranges_.emplace(first - 1, from);
    if (to > last) ranges_.emplace(to, last + 1);
  }
}

std::optional<uint32_t> NumberPool::next_after(uint32_t last) const {
  if (ranges_.empty()) return std::nullopt;
  const auto range = ranges_.upper_bound(last);
  return range == ranges_.end() ? ranges_.begin()->second : std::max(range->second, last + 1);
}

uint64_t NumberPool::size() const {
  uint64_t count = 0;
  for (const auto& [last, first] : ranges_) count += uint64_t{last} - first + 1;
  return count;
}

}  // namespace skep::allocator
