// A raft configuration (the list of voters and learners), and its history in the log.
//
// A configuration takes effect when its entry is appended, not when it commits, so a truncation
// must restore the earlier one. The history therefore keeps the snapshot's configuration and every
// one in the log. Keeping only the previous configuration is not enough, because two configurations
// may look uncommitted after a restart.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <compare>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/base/result.hpp"

namespace skep::raft {

// A strongly typed counter.
template <class Tag>
struct Number {
  uint64_t value = 0;
  auto operator<=>(const Number&) const = default;
  explicit operator bool() const { return value != 0; }
  Number next() const { return {value + 1}; }
  Number previous() const { return {value - 1}; }  // Requires: not zero.
};

// Identifies a member permanently: a removed id is never reused. Zero means none.
using RaftId = Number<struct RaftIdTag>;
// Identifies a member's disk and changes when the disk is wiped. Zero: unknown.
using Incarnation = Number<struct IncarnationTag>;

// The disk that holds a member's votes and acknowledged entries.
struct MemberDisk {
  RaftId member;
  Incarnation incarnation;
  bool operator==(const MemberDisk&) const = default;
};

// The members of the raft group. The configuration is *joint* while `outgoing` is not empty: it
// then needs majorities of both `voters` and `outgoing` (Ongaro's dissertation, 4.3).
struct Configuration {
  std::vector<RaftId> voters;    // sorted, unique
  std::vector<RaftId> learners;  // sorted, unique, and disjoint from the voters
  std::vector<RaftId> outgoing;  // the old voters, sorted and unique; may overlap the other lists
  // The id of each voter's disk, which changes if the disk is wiped. Sorted by member, with at most
  // one id each. The log entry that makes a member a voter adds the id, which stays until the
  // member leaves the group. A member's votes and acknowledgements count only if they carry this
  // id, even after leader changes and restarts (docs/internals/consensus.md#membership).
  std::vector<MemberDisk> disks = {};
  bool operator==(const Configuration&) const = default;

  bool is_joint() const { return !outgoing.empty(); }
  // Whether `id` votes in either half of a joint configuration.
  bool is_voter(RaftId id) const;
  bool is_learner(RaftId id) const;
  bool contains(RaftId id) const { return is_voter(id) || is_learner(id); }
  // All members, sorted and unique.
  std::vector<RaftId> members() const;
  // The id of this member's disk (its incarnation), or zero if none is recorded.
  Incarnation disk_of(RaftId id) const;
};

// The most members that a valid Configuration may have.
inline constexpr size_t kMembersMax = 1000;

// Checks that a configuration may be stored in the log: each list of ids is strictly ascending,
// there is a voter, no learner is also a voter, there are at most kMembersMax members, and `disks`
// names only members. Error: invalid.
Status check(const Configuration& configuration);

std::string encode(const Configuration& configuration);
// Decodes and fully validates. Errors: invalid, or unimplemented for an unknown version.
Result<Configuration> decode_configuration(std::string_view bytes);
// Like decode_configuration(), but for snapshots: allows an empty configuration. A joining member
// has an empty one, on disk and in its snapshots, until it receives the entry that added it.
Result<Configuration> decode_first_configuration(std::string_view bytes);

class ConfigurationHistory {
 public:
  using Index = Number<struct IndexTag>;

  ConfigurationHistory(Index snapshot, Configuration configuration);

  const Configuration& effective() const { return steps_.back().second; }
  Index effective_since() const { return steps_.back().first; }
  // The configuration in effect at `index`, which must not be below the snapshot's.
  const Configuration& at(Index index) const;
  // Whether `id` is a voter at `index` or later. `index` must not be below the snapshot's.
  bool is_voter_since(Index index, RaftId id) const;
  // Returns the id of the member's disk from the newest configuration that records it, or zero if
  // none does. Looking only at the latest configuration would miss a voter whose removal isn't
  // committed yet. That voter could then be elected although its disk was wiped.
  Incarnation disk_of(RaftId id) const;
  // Remembers the configuration that log entry `index` carries. Requires: indexes only grow.
  void append(Index index, Configuration configuration);
  // Forgets the configurations in log entries from index `first` on. The configuration that came
  // from the snapshot is always kept.
  void truncate_from(Index first);
  // Call when a new snapshot covers the log up to `index`. Forgets all configurations that are
  // older than the one in effect at `index`.
  void rebase(Index index);

 private:
  std::vector<std::pair<Index, Configuration>> steps_;  // never empty; [0] is the snapshot's
};

}  // namespace skep::raft
