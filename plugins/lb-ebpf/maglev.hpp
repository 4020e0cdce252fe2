// Maglev's consistent hashing (Eisenbud et al., NSDI 2016, section 3.4), for choosing a backend.
//
// Each backend walks through the lookup table in its own order, and the backends take turns at
// claiming their next free entry. So all get the same share, give or take one entry, and adding or
// removing a backend moves few entries of the others. The table depends only on the set of backend
// ids, so every node computes the same table.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

namespace skep::lb_ebpf {

// The two sizes of a Maglev lookup table. A backend looks for free slots by stepping through the
// table with a fixed stride; a prime size makes every stride reach every slot.
constexpr uint32_t kSmallTableSlots = 997;
constexpr uint32_t kLargeTableSlots = 15'937;
// The most backends for which the small Maglev table is used. With this many, each gets about ten
// slots, so their shares of the traffic differ by at most a tenth.
constexpr uint32_t kSmallTableBackendsMax = 99;

// A hash that is the same on every node and in every version; flow tables store it.
uint64_t stable_hash(std::string_view text);

// Builds a Maglev lookup table, in which each entry is one of the backend `ids`. The table is empty
// if `ids` is. Requires: the ids are hashes, and none is zero.
std::vector<uint32_t> maglev_table(std::vector<uint32_t> ids);

}  // namespace skep::lb_ebpf
