// Raft's types: strongly typed numbers, log entries, inputs and outputs.
//
// Everything here is a value. Payloads are shared and immutable, so the log, the disk batch and the
// state machine use one copy of the bytes. The core never holds a snapshot's bytes: it requests
// chunk reads and writes, and the storage layer responds.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <compare>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "core/base/ids.hpp"
#include "core/base/result.hpp"
#include "core/raft/configuration.hpp"

namespace skep::raft {

using Term = Number<struct TermTag>;              // zero: before the first election
using Index = Number<struct IndexTag>;            // of the log; the first entry is 1
using Tick = Number<struct TickTag>;              // 50 ms in the daemon, virtual in the simulator
using Epoch = Number<struct EpochTag>;            // identifies a disk write; unique in a run
using Generation = Number<struct GenerationTag>;  // of the group: core/raft/forced_group.hpp
using ProposalId = Number<struct ProposalTag>;    // chosen by the proposer, unique in a run
using ReadId = Number<struct ReadTag>;            // chosen by the reader, unique in a run

// --- bounds --------------------------------------------------------------------------------

// The largest entry. Proposers must split larger changes, so that no entry stalls a heartbeat.
inline constexpr size_t kEntryBytesMax = 1 << 20;
// The limit on uncommitted data in the leader's memory; beyond it, proposals are rejected.
inline constexpr size_t kUncommittedBytesMax = 64 << 20;
// Limits for one disk write: large enough to amortise the flush, small enough to take tens of ms.
inline constexpr size_t kPersistBytesMax = 4 << 20;
inline constexpr size_t kPersistEntriesMax = 4096;
// The most reads that may wait for a new leader's first commit, or for a majority's confirmation.
inline constexpr size_t kPendingReadsMax = 10'000;
// A follower starts an election if it hears from no leader for a random number of ticks between
// these two limits. A leader steps down if it hasn't heard from a majority for kElectionTicksMin. A
// member that has heard from a leader in the last kElectionTicksMin refuses votes and pre-votes to
// anyone else.
inline constexpr uint64_t kElectionTicksMin = 10;
inline constexpr uint64_t kElectionTicksMax = 20;
inline constexpr uint64_t kHeartbeatTicks = 2;
// Both limits, and kPersistStallTicks, double with each recent election beyond kUsualElections, so
// they grow up to eightfold. Two elections are usual, because a failover may split the vote once.
inline constexpr uint64_t kUsualElections = 2;
inline constexpr uint64_t kRecentElectionsMax = kUsualElections + 3;
// A leader forgets one recent election whenever it has led for this many minimum election timeouts.
inline constexpr uint64_t kTimeoutsToForgetElection = 20;
// Limits for one append message, which can always carry at least one entry.
inline constexpr size_t kAppendBytesMax = 512 << 10;
inline constexpr size_t kAppendEntriesMax = 1024;
// Limits on unacknowledged append messages per member.
inline constexpr size_t kInFlightMessagesMax = 64;
inline constexpr size_t kInFlightBytesMax = 8 << 20;
// If a leader's disk write stalls for this long, the leader transfers its leadership to a member
// whose disk works better.
inline constexpr uint64_t kPersistStallTicks = kElectionTicksMax;
// A learner may become a voter once it is at most this many entries behind.
inline constexpr uint64_t kCaughtUpEntries = 1000;
inline constexpr size_t kSnapshotChunkBytes = 256 << 10;

// --- the log -------------------------------------------------------------------------------

enum class EntryKind : uint8_t {
  normal = 0,         // bytes for the state machine
  noop = 1,           // the first entry of each term, so that older ones can commit; no bytes
  configuration = 2,  // an encoded Configuration
};

struct Entry {
  Term term;
  Index index;
  EntryKind kind = EntryKind::normal;
  std::shared_ptr<const std::string> bytes;  // never null
};

// State that must survive a crash, besides the entries. It is written in the same transaction as
// the accompanying entries.
struct HardState {
  Term term;
  RaftId vote;   // zero: none in this term
  Index commit;  // a lower bound: it is written along with the next batch, never on its own
  bool operator==(const HardState&) const = default;
};

// A snapshot's position in the log. The snapshot's content is stored outside the Raft class.
struct SnapshotPointer {
  Index index;  // the last entry it covers
  Term term;    // of that entry
  Configuration configuration;
  bool operator==(const SnapshotPointer&) const = default;
};

// The state read from disk at startup.
struct Restored {
  HardState hard_state;
  // The latest snapshot. If none exists yet, snapshot.index is 0, and snapshot.configuration is the
  // new group's initial configuration. On a joining member that has received nothing, that
  // configuration has no voters.
  SnapshotPointer snapshot;
  std::vector<Entry> entries;  // in order, without gaps; may begin before the snapshot's end
};

// --- messages between members --------------------------------------------------------------

// A candidate's request for a vote. The enclosing Message's `term` is the candidate's term or, in a
// pre-vote, the term that it would campaign in.
struct VoteRequest {
  bool pre_vote = false;  // changes no member's term or vote
  bool transfer = false;  // the old leader asked for it: vote even though it's alive
  Index last_index;
  Term last_term;
};
struct VoteReply {
  bool pre_vote = false;
  bool granted = false;
};
// Raft's AppendEntries. Without entries, it is a heartbeat or a probe for where the logs diverge.
struct AppendRequest {
  Index previous_index;
  Term previous_term;
  std::vector<Entry> entries;  // begin at previous_index + 1; checked by both sides
  Index commit;
  uint64_t round = 0;        // increases with every message of a term; used to confirm reads
  bool commit_only = false;  // commit notification only: answered only if rejected
};
struct AppendReply {
  bool rejected = false;
  Index match;           // accepted: everything up to here is durable and equal
  Index previous_index;  // rejected: of the request, to tell late answers from new ones
  Index conflict_index;  // rejected: where to try next, a whole term at a time
  Term conflict_term;
  uint64_t round = 0;  // of the request
};
struct SnapshotChunk {
  SnapshotPointer at;
  uint64_t offset = 0;
  std::shared_ptr<const std::string> bytes;
  uint32_t checksum = 0;  // CRC-32 of `bytes`, from the sender's storage layer
  bool last = false;
};
struct SnapshotReply {
  Index index;
  uint64_t received = 0;  // bytes stored: the resume offset
  bool installed = false;
  bool rejected = false;  // the snapshot is not wanted (any more): probe again
};
struct TimeoutNow {};
struct ReadIndexRequest {
  ReadId read;  // chosen by the requester; unique while its process runs
};
struct ReadIndexReply {
  ReadId read;
  std::optional<Index> index;  // nullopt: not the leader, or too many pending reads; retry
};

using MessageBody = std::variant<VoteRequest, VoteReply, AppendRequest, AppendReply, SnapshotChunk,
                                 SnapshotReply, TimeoutNow, ReadIndexRequest, ReadIndexReply>;

struct Message {
  model::ClusterId cluster;  // a mismatch is rejected
  Generation generation;     // likewise, to exclude abandoned groups
  Incarnation incarnation;   // of the sender's disk
  RaftId from;
  RaftId to;
  Term term;
  MessageBody body;
  uint64_t recent_elections =
      0;  // sets the election timeout of the sender's term; see election.cpp
};

// Validates each peer message once, before the consensus logic sees it.
//
// A peer may be old, wiped, confused or broken, and must not be able to crash this process.
// Everything that later code assumes about a message's structure is checked here, and a malformed
// message is rejected with an error. Checks that need this member's state (terms, logs,
// incarnations) are done where that state is kept.
// Error: invalid.
Status check_shape(const Message& message);

// --- inputs --------------------------------------------------------------------------------

// An input for Raft::step() that only advances the clock, so that due timeouts fire.
struct TimePassed {};
// Proposes one entry. The result is a Committed or a Dropped with the same id.
struct Propose {
  ProposalId id;
  std::string bytes;
};
// Requests a membership change. The caller omits the members' disk ids; the leader learns them from
// the members' messages. To change the voters, the leader appends a joint configuration and then
// the final configuration. The proposal is reported as Committed with that second entry. It is
// reported as Dropped, with the error `precondition`, if another change is in progress, if the
// leader hasn't committed an entry in its term, or if a new voter isn't a caught-up learner.
struct ChangeConfiguration {
  ProposalId id;
  Configuration configuration;  // the final one; not joint
};
// Requests a leadership transfer. The outcome is reported as a role change. The transfer is
// abandoned if it does not succeed within an election timeout. Proposals are rejected meanwhile.
struct TransferLeadership {
  RaftId to;  // zero: the voter whose log is the longest
};
// Requests a read index. Once that index is applied, a local read is linearizable.
struct ReadRequest {
  ReadId id;
};
// The Persist request identified by `epoch` is written and flushed. The other fields echo it.
struct PersistDone {
  Epoch epoch;
  Term term;         // of the last entry; zero if the batch had none
  Index last_index;  // of the last entry; zero if the batch had none
  HardState hard_state;
};
// A Persist request failed, or may have. This is final: the node acknowledges nothing any more.
struct PersistFailed {
  Epoch epoch;
  std::string reason;
};
// The result of ReadChunk. `bytes` is null if a newer snapshot has replaced this one; the transfer
// then restarts.
struct ChunkRead {
  RaftId to;
  Index snapshot;
  uint64_t offset = 0;
  std::shared_ptr<const std::string> bytes;
  uint32_t checksum = 0;
  bool last = false;
};
// The result of StoreChunk: how many bytes of the incoming snapshot are now stored. The count is
// unchanged if the chunk was corrupt, or didn't begin where the stored bytes end.
struct ChunkStored {
  Index snapshot;
  uint64_t received = 0;
  bool complete = false;  // all chunks are stored and the snapshot is verified
};
// A snapshot taken at Raft::snapshot_pointer() is durable; the entries it covers may be deleted.
struct SnapshotTaken {
  Index index;
  uint64_t keep_entries = 0;  // before that index, for slow followers
};

using Input =
    std::variant<TimePassed, Propose, ChangeConfiguration, TransferLeadership, ReadRequest,
                 PersistDone, PersistFailed, SnapshotTaken, ChunkRead, ChunkStored, Message>;

// --- outputs -------------------------------------------------------------------------------

// A request to write to disk, in ONE transaction with one flush. The caller answers with
// PersistDone or PersistFailed, and gets no further Persist until then.
struct Persist {
  Epoch epoch;
  HardState hard_state;
  // The received snapshot replaces the old one and the whole log. If set, there are no entries.
  std::optional<SnapshotPointer> install;
  std::optional<Index> truncate_from;  // delete entries from here on before writing new ones
  std::vector<Entry> entries;

  // The response to send once everything is durable.
  PersistDone done() const {
    if (entries.empty()) return {epoch, {}, {}, hard_state};
    return {epoch, entries.back().term, entries.back().index, hard_state};
  }
};

// An entry to apply. Entries come in index order, each exactly once per process. `proposal` is set
// if this process proposed the entry.
struct Committed {
  Entry entry;
  std::optional<ProposalId> proposal;
};

// Reports that a proposal has failed. If the error is unknown_outcome, its entry may still commit;
// otherwise it never will.
struct Dropped {
  ProposalId proposal;
  Error why;
};

struct ReadResult {
  ReadId read;
  Result<Index> index;
};

struct RefusedMessage {
  RaftId from;
  Error why;
};

// Asks the caller to read up to kSnapshotChunkBytes of the snapshot, and to answer with ChunkRead.
struct ReadChunk {
  RaftId to;
  SnapshotPointer at;
  uint64_t offset = 0;
};

// Store a chunk of an incoming snapshot, and respond with ChunkStored. A chunk of a different
// snapshot starts a new transfer.
struct StoreChunk {
  SnapshotPointer at;
  uint64_t offset = 0;
  std::shared_ptr<const std::string> bytes;
  uint32_t checksum = 0;
  bool last = false;
};

enum class RoleName : uint8_t { follower, candidate, leader };

struct RoleChange {
  RoleName role = RoleName::follower;
  Term term;
  RaftId leader;  // zero: unknown
  std::string reason;
};

// The actions that a step requests, to be executed in this order. `messages`, `committed` and
// `reads` depend only on durable state and need not wait for `persist`.
struct Output {
  std::optional<Persist> persist;
  std::vector<Message> messages;
  std::vector<ReadChunk> read_chunks;
  std::optional<StoreChunk> store_chunk;
  // Set once an installed snapshot is durable. The caller must load the state machine from that
  // snapshot before it applies the entries in `committed`.
  std::optional<SnapshotPointer> load_snapshot;
  std::vector<Committed> committed;
  std::vector<Dropped> dropped;
  std::vector<RoleChange> role_changes;  // chronological
  std::vector<ReadResult> reads;
  std::vector<RefusedMessage> refused;
  std::optional<Index> compact_through;  // entries through this may be deleted from disk
};

}  // namespace skep::raft
