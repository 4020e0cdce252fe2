// Sends a snapshot to a member that needs entries that have been compacted.
//
// The core never holds the whole snapshot and keeps no chunks. The leader reads a chunk from
// storage and sends it. The follower stores it and reports how many bytes it has, and the leader
// continues from there. So an interrupted transfer resumes where it stopped, and only one chunk per
// member is in flight. Heartbeats continue during the transfer.
//
// The complete snapshot is installed by an ordinary persist. Until that completes, the log accepts
// no entries and this member does not campaign, because anything appended or promised would be
// lost. If a member's log already has the snapshot's last entry, the snapshot is obsolete; the
// member reports that and installs nothing.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>

#include "core/raft/raft.hpp"

namespace skep::raft {

// --- the leader's side ---------------------------------------------------------------------

void Raft::drive_transfer(RaftId id, Progress& member, Tick now, Output& out) {
  Transfer& transfer = member.transfer();
  if (now < transfer.retry_at || !is_active(member, now)) return;
  transfer.reading = true;
  transfer.retry_at = {now.value + kElectionTicksMin};
  out.read_chunks.push_back({id, transfer.at, transfer.offset});
}

void Raft::on(const ChunkRead& chunk, Tick now, Output& out) {
  Leader* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr) return;
  const auto found = leader->others.find(chunk.to);
  if (found == leader->others.end()) return;
  Progress& member = found->second;
  if (member.state() != ProgressState::snapshot) return;
  Transfer& transfer = member.transfer();
  const bool asked =
      transfer.reading && transfer.at.index == chunk.snapshot && transfer.offset == chunk.offset;
  if (!asked) return;
  if (!chunk.bytes) {
    // The chunk couldn't be read from disk, so start the transfer over with the latest snapshot.
    // Wait one heartbeat first, to avoid a busy loop if that snapshot is unreadable too.
    member.begin_snapshot(log_.snapshot());
    member.transfer().retry_at = {now.value + kHeartbeatTicks};
    return;
  }
  transfer.reading = false;
  transfer.retry_at = {now.value + kElectionTicksMin};
  send(chunk.to, SnapshotChunk{transfer.at, chunk.offset, chunk.bytes, chunk.checksum, chunk.last},
       out);
}

void Raft::receive(const Sender& from, SnapshotReply& reply, Tick now, Output& out) {
  Leader* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr) return;
  const auto found = leader->others.find(from.id);
  if (found == leader->others.end() || found->second.state() == ProgressState::refused) return;
  Progress& member = found->second;
  if (reply.index > log_.last_index()) {
    return refuse(from.id, ErrorKind::invalid, "it replied to a message that was never sent", out);
  }
  member.heard(0, now);
  const bool current =
      member.state() == ProgressState::snapshot && member.transfer().at.index == reply.index;
  if (reply.installed) {
    if (current) member.probe_from_match();
    return acknowledged(member, reply.index);
  }
  // A reply that arrives while a chunk is being read is late or forged. Acting on it would let a
  // peer queue any number of disk reads.
  if (!current || member.transfer().reading) return;
  if (reply.rejected) {
    member.begin_snapshot(log_.snapshot());
    member.transfer().retry_at = {now.value + kHeartbeatTicks};
  } else {
    member.transfer().offset = reply.received;
    member.transfer().retry_at = now;
  }
}

// --- the follower's side -------------------------------------------------------------------

bool Raft::holds(const SnapshotPointer& at) const {
  return at.index <= commit_ || log_.term_at(at.index) == at.term;
}

void Raft::receive(const Sender& from, SnapshotChunk& chunk, Tick now, Output& out) {
  hear_leader(from.id, now, out);
  // Drop the chunk while another is being stored or a snapshot installed. The leader will retry.
  if (arrival_ && (arrival_->complete || arrival_->storing)) return;
  if (holds(chunk.at)) {
    overtake(chunk.at);
    return send(from.id, SnapshotReply{chunk.at.index, 0, false, true}, out);
  }
  arrival_ = Arrival{chunk.at, true, false};
  out.store_chunk = StoreChunk{chunk.at, chunk.offset, chunk.bytes, chunk.checksum, chunk.last};
}

// Abandons the snapshot that the leader is sending, because our log already has all entries up to
// `at`. A snapshot covers only committed entries, so the commit index can advance to `at`.
void Raft::overtake(const SnapshotPointer& at) {
  commit_ = std::max(commit_, at.index);
  arrival_.reset();
  Follower* follower = std::get_if<Follower>(&role_);
  if (follower == nullptr) return;
  follower->matched = std::max(follower->matched, commit_);
  follower->reply_due = true;
}

void Raft::on(const ChunkStored& chunk, Tick, Output& out) {
  if (broken_ || !arrival_ || !arrival_->storing || arrival_->at.index != chunk.snapshot) return;
  arrival_->storing = false;
  if (holds(arrival_->at)) return overtake(arrival_->at);
  const Follower* follower = std::get_if<Follower>(&role_);
  // A candidate installs no snapshot, because that would change the log position that it has sent
  // in its vote requests. The received chunks stay on disk, so the transfer can resume later.
  if (follower == nullptr) return arrival_.reset();
  if (chunk.complete) {
    arrival_->complete = true;
  } else if (follower->leader) {
    send(follower->leader, SnapshotReply{chunk.snapshot, chunk.received, false, false}, out);
  }
}

void Raft::installed(const SnapshotPointer& at, Output& out) {
  SKEP_ASSERT(commit_ <= at.index, "nothing commits while a snapshot is installed");
  commit_ = at.index;
  handed_out_ = at.index;
  out.load_snapshot = at;
  arrival_.reset();
  Follower* follower = std::get_if<Follower>(&role_);
  SKEP_ASSERT(follower != nullptr, "nobody campaigns while a snapshot is installed");
  if (!follower->leader) return;
  follower->matched = std::max(follower->matched, at.index);
  send(follower->leader, SnapshotReply{at.index, 0, true, false}, out);
}

}  // namespace skep::raft
