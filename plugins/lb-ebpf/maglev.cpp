// Builds the lookup tables of Maglev consistent hashing. Filling a table of M entries takes about M
// ln M steps, whatever the number of backends.
// SPDX-License-Identifier: Apache-2.0
#include "maglev.hpp"

#include <algorithm>

namespace skep::lb_ebpf {

// FNV-1a with an extra mixing step. Without it, backends with similar names fill the Maglev table
// in a similar order, and more entries move when the backends change.
uint64_t stable_hash(std::string_view text) {
  uint64_t hash = 0xcbf29ce484222325u;
  for (const char c : text) hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001b3u;
  hash = (hash ^ (hash >> 32)) * 0x9e3779b97f4a7c15u;
  return hash ^ (hash >> 32);
}

std::vector<uint32_t> maglev_table(std::vector<uint32_t> ids) {
  if (ids.empty()) return {};
  std::sort(ids.begin(), ids.end());
  const uint32_t size = ids.size() <= kSmallTableBackendsMax ? kSmallTableSlots : kLargeTableSlots;
  struct Walk {
    uint32_t id;
    uint32_t slot;
    uint32_t stride;
  };
  std::vector<Walk> walks;
  for (const uint32_t id : ids) walks.push_back({id, id % size, id / size % (size - 1) + 1});
  std::vector<uint32_t> table(size);
  for (uint32_t turn = 0; turn < size; ++turn) {
    Walk& walk = walks[turn % walks.size()];
    while (table[walk.slot] != 0) {
      walk.slot += walk.stride;
      if (walk.slot >= size) walk.slot -= size;
    }
    table[walk.slot] = walk.id;
  }
  return table;
}

}  // namespace skep::lb_ebpf
