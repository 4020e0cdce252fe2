// A group of members in one process, whose messages and disks move only when a test says so.
//
// Messages are kept in a bag in send order, and tests deliver, drop or duplicate them. A disk holds
// the completed persists; a pending one is lost in a crash. A member's state machine, and its
// snapshot, is the list of applied payloads. Every step checks for one leader per term, the same
// committed entry at each index, and no entry output twice or out of order.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/raft/raft.hpp"

namespace skep::raft {

Configuration voters(std::vector<uint64_t> ids);
Configuration with_learners(Configuration configuration, std::vector<uint64_t> ids);

struct Member {
  // Durable state.
  Restored disk;
  std::string snapshot;     // bytes of the state at disk.snapshot
  Incarnation incarnation;  // unset, so that configurations need not name disks
  // An incoming snapshot.
  Index arriving;
  std::string arrived;

  // Volatile state.
  std::optional<Raft> raft;
  std::optional<Persist> asked;  // the pending persist
  std::vector<std::string> applied;
  Index applied_index;

  // The member's output since the test last checked. It survives a crash.
  std::vector<RoleChange> roles;
  std::vector<Committed> committed;
  std::vector<Dropped> dropped;
  std::vector<ReadResult> reads;
  std::vector<RefusedMessage> refused;
  std::vector<SnapshotPointer> loaded;
};

class Group {
 public:
  using Filter = std::function<bool(const Message&)>;

  // Starts members 1..count. Those not in `first` start as joiners.
  Group(const Configuration& first, uint64_t count, uint64_t seed = 1);

  Raft& raft(uint64_t id) { return *members_.at(id).raft; }
  Member& member(uint64_t id) { return members_.at(id); }
  Tick now() const { return now_; }

  // Steps and carries out everything but the persist.
  void step(uint64_t id, Input input);
  void tick(uint64_t id) { step(id, TimePassed{}); }
  void time_passes() { now_ = now_.next(); }
  // Completes the pending persist. Returns false if there is none.
  bool flush(uint64_t id);
  // Delivers the message at this index in the bag. With `kept`, a copy stays there.
  void deliver(size_t place, bool kept = false);
  // Delivers the first matching message. Requires: there is one.
  void deliver_first(const Filter& fits);
  // Runs messages, disks and chunks until idle.
  void settle();
  // Ticks all members, calling settle() after each tick.
  void run(uint64_t ticks);
  // Calls run() until the condition holds. Returns false after `ticks`.
  bool run_until(const std::function<bool()>& holds, uint64_t ticks = 400);
  bool elect(uint64_t id);

  void crash(uint64_t id);
  void restart(uint64_t id);
  bool up(uint64_t id) const { return members_.at(id).raft.has_value(); }
  size_t count(const Filter& fits) const;  // in the bag
  // Snapshots everything that the member has applied.
  void snapshot(uint64_t id, uint64_t keep);
  // Proposes at the leader and settles. Returns the proposal's id.
  ProposalId propose(uint64_t id, std::string bytes);

  std::optional<uint64_t> leader() const;
  // One line for each member, for the message of a failed check.
  std::string describe() const;

  std::deque<Message> bag;
  Filter dropped_by_the_network;  // none: nothing is lost
  std::set<uint64_t> slow_disks;  // members whose disks settle() doesn't flush
  size_t chunk_bytes = 64;
  std::map<Term, RaftId> leaders;  // of all terms
  std::map<Index, Entry> committed;

 private:
  void carry_out(uint64_t id, Output output);
  void apply(Member& member, const Committed& committed);
  void load(Member& member);
  void check(uint64_t id);
  ChunkRead read_chunk(const Member& member, const ReadChunk& wanted) const;
  ChunkStored store_chunk(Member& member, const StoreChunk& chunk);

  uint64_t seed_;
  Tick now_{0};
  uint64_t last_proposal_ = 0;
  std::map<uint64_t, Member> members_;
};

// Three voters that have just elected member 1.
Group three_led_by_one();
// A group that member 1 has led for two heartbeats.
Group led_by_one(const Configuration& first, uint64_t members);

// A message as the group's members send them.
Message message(uint64_t from, uint64_t to, uint64_t term, MessageBody body);
Entry entry(uint64_t term, uint64_t index, std::string bytes = "x",
            EntryKind kind = EntryKind::normal);

// Filters.
Group::Filter cut_off(uint64_t id);             // nothing from or to it
Group::Filter between(uint64_t a, uint64_t b);  // in either direction
template <class Body>
bool is(const Message& message) {
  return std::holds_alternative<Body>(message.body);
}
template <class Body>
Group::Filter of(uint64_t from) {
  return [from](const Message& m) { return is<Body>(m) && m.from == RaftId{from}; };
}

}  // namespace skep::raft
