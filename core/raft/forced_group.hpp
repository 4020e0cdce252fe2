// Forces a new group from one surviving member after a majority is lost permanently.
//
// The survivor drops nothing. It can't know which of its entries the others had committed, so all
// of them count as committed. It appends one more entry, in a term above any it has seen: a
// configuration containing only itself. Configuration takes effect on append (docs/decisions/0007),
// so this overrides all earlier ones, including joint ones and those that removed the survivor.
//
// The generation keeps the old members out: every message carries it, and a mismatch is rejected
// (Raft::admit). Two survivors that are forced separately must not be mistaken for one group, so a
// generation is a counter in the upper half plus 32 random bits. Values from 0 to 2^32 - 1 are the
// first generation, and each new one increments the counter.
//
// Pure: returns what the caller must persist in one transaction.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/raft/types.hpp"

namespace skep::raft {

// The number of times a new group was forced, plus one.
inline uint64_t ordinal(Generation generation) {
  return (generation.value >> 32) + 1;
}
// Returns a generation whose ordinal() is one higher, with `random` as its lower 32 bits.
Generation next_generation(Generation present, uint32_t random);
// For display: "3", or "2 (9f3a12bc)" for a forced group.
std::string text(Generation generation);

// Returns the disk write that makes `self` the only voter. `held` is its state on disk. `after` has
// state machine entries to append after the new configuration and commit with it. Errors: as
// Raft::start; precondition if `held` has no group data, as on a joiner that never received
// anything.
Result<Persist> force_group_of_one(const Restored& held, MemberDisk self,
                                   std::vector<std::string> after);

}  // namespace skep::raft
