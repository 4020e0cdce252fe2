// Consensus as a function: step(input, now) returns what to persist, send and apply.
//
// It uses no thread, clock, disk or socket. The daemon or the simulator performs a step's actions
// and feeds the results back. These invariants hold for any input:
//   - A node counts its own vote or acknowledgement only after the persist completes. With one
//     voter, nothing else protects acknowledged writes from a power cut. Votes and acknowledgements
//     sent to others also wait for it; only a leader's appends are sent earlier.
//   - One persist is in flight at a time; input that arrives meanwhile forms the next batch.
//   - An entry is delivered once it is committed and on the local disk, so a snapshot never covers
//     entries that this disk lacks.
//   - A term begins with a no-op. Only entries of the current term commit by counting replicas.
//   - Configuration takes effect on append (docs/internals/consensus.md#membership).
//   - No message can crash the process; an invalid one is rejected with an error. That includes a
//     second leader in one term, which only a faulty or hostile peer can claim to be.
//   - A failed persist is final: the node steps down, reports why, and stops acknowledging. It must
//     be restarted from its disk.
//
// One class, several files: raft.cpp (dispatch, terms, the end of a step), election.cpp, append.cpp
// (a follower's log), replication.cpp (a leader's members), reads.cpp, snapshots.cpp,
// membership.cpp.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <random>
#include <string>
#include <variant>
#include <vector>

#include "core/raft/log.hpp"
#include "core/raft/roles.hpp"
#include "core/raft/types.hpp"

namespace skep::raft {

struct Options {
  RaftId self;
  model::ClusterId cluster;
  Incarnation incarnation;
  std::mt19937_64 random;  // seeded by the caller: the same seed gives the same run
  Generation generation;
};

// The raft consensus logic of one member. Use it from one thread at a time; each call is short and
// never blocks.
class Raft {
 public:
  // Starts from the persisted state. If this node isn't in the persisted configuration (it is
  // joining, or was removed), it starts no election. Errors: invalid (no id, or an invalid
  // configuration), internal (data loss: a gap in the log, or a commit index past its end).
  static Result<Raft> start(Options options, Restored restored, Tick now);

  // Processes one input, and returns the work for the caller to do. Requires: `now` never
  // decreases.
  Output step(Input input, Tick now);
  // While this is set, an election that this member starts has the longest timeout at once.
  void set_peers_slow(bool slow) { peers_slow_ = slow; }
  // The caller may omit the input TimePassed before this tick, and must give it at every tick from
  // then on. The tick may be in the past, and each step may change it.
  Tick idle_until() const;

  RoleName role() const;
  bool is_leader() const { return std::holds_alternative<Leader>(role_); }
  // Whether this member leads, and has handed a committed entry of its own term to the state
  // machine. Only then is that state known to include all that earlier leaders committed.
  bool leader_is_ready() const;
  // The current leader as far as this node knows. Zero: unknown.
  RaftId leader() const;
  // Whether this leader is transferring leadership and so rejects proposals.
  bool transferring() const;
  // The progress of all members including this one, in id order. Empty unless leading.
  std::vector<MemberProgress> progress(Tick now) const;
  // True for the current leader, a member of the configuration, and a member whose removal is still
  // in progress.
  bool knows(RaftId id) const;
  // How many times longer than usual the election timeout is: 1, or up to 8 after many elections in
  // quick succession.
  uint64_t timeout_factor() const;
  RaftId self() const { return options_.self; }
  Term term() const { return hard_state_.term; }
  Index commit() const { return commit_; }
  // The last entry delivered as Committed or covered by an installed snapshot.
  Index handed_out() const { return handed_out_; }
  Index last_index() const { return log_.last_index(); }
  Index snapshot_index() const { return log_.snapshot_index(); }
  const Configuration& configuration() const { return log_.configuration(); }
  // The in-memory log and hard state, for the invariant checks in tests.
  const Log& log() const { return log_; }
  const HardState& hard_state() const { return hard_state_; }
  // Holds an error once a write of raft's state to disk has failed. It is never cleared.
  const std::optional<Error>& broken() const { return broken_; }

  // The metadata to store with a snapshot of the state up to the log index `applied`. Requires:
  // this Raft object has delivered that entry as Committed, or was started from a snapshot that
  // ends there.
  SnapshotPointer snapshot_pointer(Index applied) const;

 private:
  struct Sender {
    RaftId id;
    Term term;
  };
  // An incoming snapshot. There is at most one, from the current leader.
  struct Arrival {
    SnapshotPointer at;
    bool storing = false;   // awaiting ChunkStored
    bool complete = false;  // to be installed as soon as the disk is free, or being installed
  };

  Raft(Options options, Log log, HardState hard_state, Tick now);

  // --- raft.cpp: inputs, terms, the end of a step
  void on(const TimePassed&, Tick now, Output& out);
  void on(Propose proposal, Tick now, Output& out);
  void on(const ChangeConfiguration& change, Tick now, Output& out);
  void on(const TransferLeadership& transfer, Tick now, Output& out);
  void on(const ReadRequest& read, Tick now, Output& out);
  void on(const PersistDone& done, Tick now, Output& out);
  void on(const PersistFailed& failed, Tick now, Output& out);
  void on(const SnapshotTaken& taken, Tick now, Output& out);
  void on(const ChunkRead& chunk, Tick now, Output& out);
  void on(const ChunkStored& chunk, Tick now, Output& out);
  void on(Message message, Tick now, Output& out);
  Status admit(const Message& message);
  Status check_term(const Message& message) const;
  bool settle_term(const Message& message, Tick now, Output& out);
  void become_follower(Term term, RaftId leader, const std::string& reason, Tick now, Output& out);
  void hear_leader(RaftId leader, Tick now, Output& out);
  void abandon_waiting(const std::string& reason, Output& out);
  void deliver_committed(Output& out);
  void ask_to_persist(Tick now, Output& out);
  bool disk_is_stalled(Tick now) const;
  bool arrival_is_complete() const { return arrival_ && arrival_->complete; }
  bool alone() const;
  void send(RaftId to, MessageBody body, Output& out) const;
  void refuse(RaftId from, ErrorKind kind, std::string why, Output& out) const;

  // --- election.cpp
  void receive(const Sender& from, VoteRequest& request, Tick now, Output& out);
  void receive(const Sender& from, VoteReply& reply, Tick now, Output& out);
  void receive(const Sender& from, TimeoutNow&, Tick now, Output& out);
  uint64_t timeout_ticks_min() const { return kElectionTicksMin * timeout_factor(); }
  void count_election();
  void forget_election(Tick now);
  Tick election_deadline(Tick now);
  bool leader_is_alive(Tick now) const;
  bool may_campaign(Tick now) const;
  void election_timeout(Tick now, Output& out);
  void campaign(bool transfer, Tick now, Output& out);
  void ask_for_votes(Tick now, Output& out);
  void advance_election(Tick now, Output& out);
  void become_leader(Tick now, Output& out);

  // --- append.cpp
  void receive(const Sender& from, AppendRequest& request, Tick now, Output& out);
  bool contradicts_committed(const AppendRequest& request) const;
  void take_entries(AppendRequest& request);
  void acknowledge(Output& out);

  // --- replication.cpp
  void receive(const Sender& from, AppendReply& reply, Tick now, Output& out);
  Index append(EntryKind kind, std::string bytes, Tick now);
  void acknowledged(Progress& member, Index match);
  void advance_commit();
  void replicate(Tick now, Output& out);
  void replicate_to(RaftId id, Progress& member, Tick now, Output& out);
  void send_append(RaftId id, Progress& member, Index previous, std::vector<Entry> entries,
                   Output& out, bool commit_only = false);
  void send_heartbeat(RaftId id, Progress& member, Output& out);
  bool is_active(const Progress& member, Tick now) const;
  void lead(Tick now, Output& out);
  std::optional<RaftId> best_successor(Tick now) const;

  // --- reads.cpp
  void receive(const Sender& from, ReadIndexRequest& request, Tick now, Output& out);
  void receive(const Sender& from, ReadIndexReply& reply, Tick now, Output& out);
  void serve_reads(Output& out);
  void ask_leader(Tick now, Output& out);

  // --- snapshots.cpp
  void receive(const Sender& from, SnapshotChunk& chunk, Tick now, Output& out);
  void receive(const Sender& from, SnapshotReply& reply, Tick now, Output& out);
  void drive_transfer(RaftId id, Progress& member, Tick now, Output& out);
  void overtake(const SnapshotPointer& at);
  void installed(const SnapshotPointer& at, Output& out);
  bool holds(const SnapshotPointer& at) const;

  // --- membership.cpp
  Status may_change_to(const Configuration& wanted, Tick now) const;
  std::vector<MemberDisk> disks_for(const Configuration& wanted) const;
  void track_members(Index assumed_last, Tick now);
  void advance_membership(Tick now, Output& out);
  void advance_handover(Tick now, Output& out);
  void yield_leadership(const std::string& reason, Tick now, Output& out);

  Options options_;
  Log log_;
  HardState hard_state_;  // its commit is what the last batch carried
  HardState durable_hard_state_;
  Role role_;
  Index commit_;
  Index handed_out_;  // last entry delivered as Committed
  Epoch epoch_;
  Tick persist_asked_at_;
  uint64_t recent_elections_ = 0;     // at most kRecentElectionsMax; not persisted
  bool peers_slow_ = false;           // see set_peers_slow()
  std::optional<RaftId> granted_to_;  // a vote whose reply waits for the disk
  std::optional<Arrival> arrival_;
  // Each member's disk id (incarnation), as seen in its messages. Used if the log lacks that id.
  std::map<RaftId, Incarnation> incarnations_;
  // The id for read requests to the leader. It starts at a random value, so a reply meant for an
  // earlier run of this process can't match a request from this run.
  ReadId wire_read_;
  std::optional<Error> broken_;
};

}  // namespace skep::raft
