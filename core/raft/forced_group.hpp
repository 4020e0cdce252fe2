// Forces a new group from one surviving member after a majority is lost permanently.
//
// The survivor drops nothing. It can't know which of its entries the others had committed, so all
// of them count as committed. It appends one more entry, in a term above any it has seen: a
// configuration containing only itself. Configuration takes effect on append, so this overrides all
// earlier ones, including joint ones and those that removed the survivor.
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

// If a raft group loses its majority for good, a survivor can force a new group, which gets a new
// Generation. Returns the generation's sequence number: 1 for the original group, 2 for the first
// forced group, and so on.
inline uint64_t ordinal(Generation generation) {
  return (generation.value >> 32) + 1;
}
// Returns the Generation that identifies a new raft group, which a survivor starts after the group
// `present` has lost its majority. The upper 32 bits are those of `present` plus one, and so count
// such recoveries. The lower 32 bits are `random`.
Generation next_generation(Generation present, uint32_t random);
// Formats a raft group's Generation for display. The cluster's original group is shown as the plain
// value, such as "3". A group that was forced after the loss of a majority is shown as its
// ordinal() and its random bits, such as "2 (9f3a12bc)".
std::string text(Generation generation);

// Returns the disk write that makes `self` the raft group's only voter. `held` is the state now on
// that member's disk. The write appends the new configuration, then the state machine entries in
// `after`, and commits them all. Errors: as Raft::start; precondition if `held` has no log and no
// configuration, as on a joining member that never received anything.
Result<Persist> force_group_of_one(const Restored& held, MemberDisk self,
                                   std::vector<std::string> after);

}  // namespace skep::raft
