// The leader's replication state for one member: `match` is the last index known to be in its log,
// and `next` is the next index to send. The states:
//
//   probe      The point where the logs diverge is unknown. One append at a time; each rejection
//              moves `next` back by whole terms.
//   replicate  That point is known. Appends are pipelined, bounded in number and bytes, and `next`
//              advances as they are sent. A rejection means that one was lost: back to probe.
//   snapshot   The entries it needs have been compacted, so it is sent snapshot chunks instead.
//   refused    It has lost entries that it had acknowledged. It is not counted and is sent nothing.
//
// Two invariants hold in every state: `match` only grows, and `next` is above it. Otherwise a late
// or duplicate rejection could push `next` below the acknowledged index permanently.
//
// Every request has a sequence number, its *round*, which tells data loss from a late reply. The
// leader records the latest round when it learns `match`. If a later request is rejected at or
// below `match`, the member has lost an entry that was on its disk.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <deque>
#include <optional>

#include "core/raft/types.hpp"

namespace skep::raft {

enum class ProgressState : uint8_t { probe, replicate, snapshot, refused };

// A snapshot being sent to a member, one chunk at a time.
struct Transfer {
  SnapshotPointer at;
  uint64_t offset = 0;
  bool reading = false;  // awaiting ChunkRead; else the member's reply
  Tick retry_at;
};

class Progress {
 public:
  // Starts by assuming that the member is up to date. `last` is the leader's last log index.
  Progress(Index last, Tick now) : next_(last.next()), heard_at_(now) {}

  ProgressState state() const { return state_; }
  Index match() const { return match_; }
  Index next() const { return next_; }
  // When the member last replied, or else when the leader began to track it.
  Tick heard_at() const { return heard_at_; }
  // The highest round (an append's sequence number) that the member is known to have received.
  uint64_t round() const { return round_; }

  void heard(uint64_t round, Tick now);
  bool may_send_entries() const;
  // Records a sent append with entries up to `last` (last == next - 1 if it had none).
  void sent(Index last, size_t bytes);
  // Records that the member's log is durable up to `match`. `rounds_sent` is the sequence number of
  // the last append that the leader has sent.
  void acknowledged(Index match, uint64_t rounds_sent);

  enum class Refusal : uint8_t { late, backed_off, lost };
  // Handles the member's rejection of an append. `fallback` is where to retry from: the last index
  // at which its log may still match the leader's, judging by the conflict that the reply reports.
  Refusal refused_append(const AppendReply& reply, Index fallback);

  void probe_from_match();
  void begin_snapshot(const SnapshotPointer& at);
  void give_up();
  // The progress of sending a snapshot to this member. Requires: state() is snapshot.
  Transfer& transfer() { return *transfer_; }

  Index commit_sent;              // the commit index last sent to it
  std::optional<Tick> leaves_at;  // for a removed member: when to stop notifying it

 private:
  void change_to(ProgressState state);

  ProgressState state_ = ProgressState::probe;
  Index match_;
  Index next_;
  uint64_t match_round_ = 0;
  uint64_t round_ = 0;
  Tick heard_at_;
  bool probe_sent_ = false;
  struct Sent {
    Index last;
    size_t bytes = 0;
  };
  std::deque<Sent> in_flight_;
  size_t in_flight_bytes_ = 0;
  std::optional<Transfer> transfer_;
};

// A member's progress as reported by the leader.
struct MemberProgress {
  RaftId id;
  Index match;
  bool active = false;
  ProgressState state = ProgressState::probe;
};

}  // namespace skep::raft
