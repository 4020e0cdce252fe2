// The simulated operator adds, promotes, demotes, removes and replaces members, one change at a
// time.
//
// It sends each change to the leader and learns the outcome from the reply. Like a careful
// operator, it always keeps a majority of members with healthy disks. The same rule limits how many
// disks faults may destroy.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <vector>

#include "core/raft/types.hpp"

namespace skep::sim {

class World;

class Membership {
 public:
  explicit Membership(World& world) : world_(world) {}

  // Creates the initial members on blank disks.
  void found();
  void change();
  void transfer();
  void changed(raft::ProposalId id, const raft::Entry& entry);
  void dropped(raft::ProposalId id, const Error& why);
  // Removes a member from its host, if it is still there and in no leader's configuration.
  void retire(int host, raft::RaftId member);
  // Whether the group would keep its quorum without this member's disk.
  bool may_lose(raft::RaftId member) const;
  // Whether every log that names this member records its disk. A member that was never a voter has
  // promised nothing and may join with another disk.
  bool is_known_by_disk(raft::RaftId member) const;
  raft::Incarnation next_incarnation() { return {++last_incarnation_}; }

 private:
  struct Pending {
    raft::ProposalId id;
    uint64_t since_us = 0;
    std::vector<raft::RaftId> removed;
  };

  std::optional<int> leader() const;
  std::optional<raft::Configuration> next(const raft::Configuration& now);
  raft::RaftId join();
  void reclaim();
  bool is_well(raft::RaftId member) const;
  bool is_safe(const raft::Configuration& configuration) const;

  World& world_;
  uint64_t last_member_ = 0;
  uint64_t last_incarnation_ = 100;
  std::optional<Pending> pending_;
};

}  // namespace skep::sim
