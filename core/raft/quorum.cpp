// Computes raft majorities, also for joint configurations, which have two sets of voters.
// SPDX-License-Identifier: Apache-2.0
#include "core/raft/quorum.hpp"

#include <algorithm>

namespace skep::raft {
namespace {

bool half_says_yes(const std::vector<RaftId>& half, const std::function<bool(RaftId)>& says_yes) {
  const auto yes = std::ranges::count_if(half, says_yes);
  return static_cast<size_t>(yes) > half.size() / 2;
}

// The highest log index that a majority of `half` has stored. `half` is one set of voters (a joint
// configuration has two), and must not be empty.
Index half_index(const std::vector<RaftId>& half, const std::map<RaftId, Index>& match) {
  std::vector<Index> indices;
  indices.reserve(half.size());
  for (const RaftId id : half) {
    const auto found = match.find(id);
    indices.push_back(found == match.end() ? Index{} : found->second);
  }
  // In descending order, the index at position size / 2 is held by size / 2 + 1 members: a
  // majority.
  std::ranges::sort(indices, std::greater<>());
  return indices[half.size() / 2];
}

}  // namespace

bool has_majority(const Configuration& configuration, const std::function<bool(RaftId)>& says_yes) {
  if (!half_says_yes(configuration.voters, says_yes)) return false;
  return !configuration.is_joint() || half_says_yes(configuration.outgoing, says_yes);
}

Index majority_index(const Configuration& configuration, const std::map<RaftId, Index>& match) {
  if (configuration.voters.empty()) return {};
  const Index index = half_index(configuration.voters, match);
  if (!configuration.is_joint()) return index;
  return std::min(index, half_index(configuration.outgoing, match));
}

}  // namespace skep::raft
