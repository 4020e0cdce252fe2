// The safety invariants, checked after every step. Each has a number and a comment that states it.
//
// The checker sees a member's disk requests and outputs, never its memory. It mirrors each member's
// durable log as a hash chain, so two logs that agree at an index agree below it. A reference chain
// (the "truth") holds the first entry that any member output as committed at each index.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/raft/raft.hpp"
#include "tests/sim/disk.hpp"
#include "tests/sim/state_machine.hpp"

namespace skep::sim {

class Checker {
 public:
  explicit Checker(bool store);

  // Keeps the first failure; the world stops after the event it happened in.
  void fail(std::string what);
  const std::optional<std::string>& failure() const { return failure_; }

  // A process loaded this from disk. It must include everything that was reported durable.
  void started(const Contents& found);
  // The member's disk is gone for good.
  void forget(raft::RaftId member);
  // The member's disk is lost, and any process with its id is now an impostor. That process isn't
  // checked, except that it must never lead. The old disk still counts towards earlier commits.
  void disown(raft::RaftId member) { disowned_.insert(member); }
  void asked(raft::RaftId member, const raft::Persist& batch, const raft::Raft& raft);
  void durable(raft::RaftId member, const raft::Persist& batch);
  void sent(const raft::Message& message);
  void stepped(const raft::Raft& raft, const raft::Output& out);
  // Reports the member's result `applied` (null: not an operation) and its state hash (nullopt: not
  // computed for this index).
  void applied(raft::RaftId member, raft::Index index, const Applied* applied,
               std::optional<uint64_t> state_hash);
  void loaded(raft::RaftId member, const raft::SnapshotPointer& at, uint64_t state_hash);

  void refused(uint64_t attempt);
  void acknowledged(const Operation& operation);
  // A read that starts now must see at least this index.
  raft::Index read_floor() const { return {commit_terms_.size() - 1}; }

  raft::Index committed() const { return {truth_.size() - 1}; }
  uint64_t leaders() const { return leaders_.size(); }
  // The last configuration in a member's log; nullptr if it never started.
  const raft::Configuration* configuration_of(raft::RaftId member) const;

 private:
  struct Cell {
    raft::Term term;
    uint64_t chain = 0;
  };
  struct Truth {
    raft::Term term;
    uint64_t chain = 0;
    std::optional<uint64_t> result;
    std::optional<uint64_t> state_hash;  // of the state after it
  };
  struct Member {
    bool known = false;
    raft::HardState asked;
    raft::HardState durable;
    std::vector<Cell> log;  // [0] is before the first entry
    uint64_t durable_last = 0;
    std::vector<std::pair<raft::Index, raft::Configuration>> configurations;
    raft::Index handed_out;
    raft::Index commit;
    raft::Term term;
    raft::RoleName role = raft::RoleName::follower;
  };

  Member& member(raft::RaftId id);
  void append(Member& to, raft::RaftId id, const raft::Entry& entry);
  void install(Member& to, const raft::SnapshotPointer& at);
  void check_configurations(const raft::Configuration& before, const raft::Configuration& after);
  void check_configuration(const Member& of, const raft::Raft& raft);
  void check_truncation(const Member& of, raft::RaftId id, raft::Index from);
  void check_new_leader(const raft::Raft& raft);
  void check_commit(const raft::Raft& raft);
  void check_handed_out(Member& by, const raft::Raft& raft, const raft::Entry& entry);
  void extend_truth(const raft::Entry& entry, uint64_t chain);
  void check_sent(const Member& from, const raft::Message& message, const raft::AppendRequest& b);

  std::optional<std::string> failure_;
  std::vector<Member> members_;
  std::vector<Truth> truth_;
  std::vector<raft::Term> commit_terms_;  // by index: the term it was first seen committed in
  std::vector<std::map<raft::Term, uint64_t>> chains_;  // by index: of every entry ever written
  std::map<raft::Term, raft::RaftId> leaders_;
  std::map<std::pair<raft::RaftId, raft::Term>, raft::RaftId> votes_;
  std::unique_ptr<StateMachine> machine_;  // applies the truth
  std::set<raft::RaftId> disowned_;
  std::set<uint64_t> refused_;
  std::set<uint64_t> attempts_;                                // that were committed
  std::map<std::pair<uint64_t, uint64_t>, uint64_t> effects_;  // by client and sequence
};

// Whether `holders` is a quorum of both halves.
template <class Holds>
bool is_quorum(const raft::Configuration& configuration, const Holds& holds) {
  for (const std::vector<raft::RaftId>* half : {&configuration.voters, &configuration.outgoing}) {
    size_t count = 0;
    for (const raft::RaftId id : *half) count += holds(id) ? 1 : 0;
    if (!half->empty() && count * 2 <= half->size()) return false;
  }
  return !configuration.voters.empty();
}

}  // namespace skep::sim
