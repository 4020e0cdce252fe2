// Maglev's consistent hashing (Eisenbud et al., NSDI 2016, section 3.4).
//
// Each backend walks through the slots in its own order, and the backends take turns at
// claiming their next free slot. So all get the same share, give or take one slot, and a change of
// one backend moves few slots of the others. The table depends on the set of ids alone: every node
// computes the same one.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

namespace skep::lb_ebpf {

// The two sizes of a table. They are prime, so that every stride visits every slot.
constexpr uint32_t kSmallTableSlots = 997;
constexpr uint32_t kLargeTableSlots = 15'937;
// Up to this many backends, the shares in a small table differ by at most a tenth.
constexpr uint32_t kSmallTableBackendsMax = 99;

// A hash that is the same on every node and in every version; flow tables store it.
uint64_t stable_hash(std::string_view text);

// The backend of each slot; empty without backends. Requires: ids are hashes, and none is 0.
std::vector<uint32_t> maglev_table(std::vector<uint32_t> ids);

}  // namespace skep::lb_ebpf
