// Quorum calculations: pure functions on a configuration.
//
// A joint configuration needs a majority in each half, so any two quorums of adjacent
// configurations share a member. Learners never count, nor does any node that is in neither half,
// even the leader. An empty configuration has no majority.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <map>

#include "core/raft/types.hpp"

namespace skep::raft {

// True if a majority of each half says yes. `says_yes` is called only for voters.
bool has_majority(const Configuration& configuration, const std::function<bool(RaftId)>& says_yes);

// The highest index that a majority of each half has. Members missing from `match` count as zero.
Index majority_index(const Configuration& configuration, const std::map<RaftId, Index>& match);

}  // namespace skep::raft
