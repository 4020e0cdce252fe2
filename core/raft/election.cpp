// Leader election, and protecting a working leader from disruption.
//
// Two rules work together; each has a gap without the other. Pre-vote: a candidate first asks
// whether it would win, which changes no terms, so a partitioned member does not drive the term up.
// Check-quorum: a leader that has not heard from a majority steps down, and a member that hears
// from a leader refuses to vote. So a member that half the group can't reach neither keeps nor
// gains leadership. The only exception to refusing votes is a transfer requested by the leader.
//
// A vote request describes the candidate's log, so it is sent only once term, vote and log are on
// the local disk. Otherwise a vote could be based on entries that a power cut then loses. Any reply
// may be lost, so requests are resent in the same term until they are granted.
//
// An election takes two disk writes in a row, the candidate's and a voter's. If slow disks or busy
// processors make that longer than the timeout, no election ends. So the timeout backs off: each
// candidate adds one to a count of recent elections, and a leader that lasts reduces it again. A
// planned transfer doesn't count. The other members take the count from the term's messages. With
// one timeout for all, a leader that is cut off still steps down before the others replace it. A
// candidate that knows that the others are slow goes to the longest timeout at once, instead of
// losing several leaders on the way.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <tuple>

#include "core/raft/quorum.hpp"
#include "core/raft/raft.hpp"

namespace skep::raft {

uint64_t Raft::timeout_factor() const {
  return uint64_t{1} << (std::max(recent_elections_, kUsualElections) - kUsualElections);
}

void Raft::count_election() {
  recent_elections_ =
      peers_slow_ ? kRecentElectionsMax : std::min(recent_elections_ + 1, kRecentElectionsMax);
}

// Shortens the timeout again if this leader has lasted long enough. Requires: this member leads.
void Raft::forget_election(Tick now) {
  Tick& since = std::get<Leader>(role_).stable_since;
  if (now.value - since.value < kTimeoutsToForgetElection * timeout_ticks_min()) return;
  since = now;
  if (recent_elections_ > 0) --recent_elections_;
}

Tick Raft::election_deadline(Tick now) {
  // Uses modulo because std::uniform_int_distribution differs between standard libraries, and a
  // seed must give the same run everywhere.
  const uint64_t spread = (kElectionTicksMax - kElectionTicksMin) * timeout_factor() + 1;
  return {now.value + timeout_ticks_min() + options_.random() % spread};
}

bool Raft::leader_is_alive(Tick now) const {
  if (is_leader()) return true;
  const Follower* follower = std::get_if<Follower>(&role_);
  return follower != nullptr && follower->leader &&
         now.value - follower->heard_at.value < timeout_ticks_min();
}

// Whether this member may start an election. It must be a voter, must not be installing a snapshot,
// and must be able to persist its vote. Its disk must be the one that the log records for it; with
// another disk, it has lost its earlier votes and acknowledgements. A removed voter still qualifies
// while its removal may be uncommitted. It could be the only member with the latest entries, and so
// the only one that can win, though it needs the others' votes (Ongaro's dissertation, 4.2.2).
bool Raft::may_campaign(Tick now) const {
  const Incarnation known = log_.disk_of(options_.self);
  if (known && known != options_.incarnation) return false;
  return log_.is_voter_since(commit_, options_.self) && !arrival_is_complete() &&
         !disk_is_stalled(now);
}

void Raft::election_timeout(Tick now, Output& out) {
  if (Candidate* candidate = std::get_if<Candidate>(&role_)) {
    // The group's only voter never retries an election: it just waits for its own vote to reach the
    // disk, and a new term would only add writes.
    if (now < candidate->retry_at || alone()) return;
  } else if (now < std::get<Follower>(role_).election_at) {
    return;
  }
  // A member that can't campaign keeps waiting, but forgets the silent leader.
  if (!may_campaign(now)) {
    Follower* follower = std::get_if<Follower>(&role_);
    if (follower != nullptr && !follower->leader) {
      follower->election_at = election_deadline(now);
    } else {
      become_follower(hard_state_.term, {}, "no contact with a leader", now, out);
    }
    return;
  }
  if (alone()) return campaign(false, now, out);
  abandon_waiting("no leader is known", out);
  Candidate candidate;
  candidate.pre_vote = true;
  candidate.asking = true;
  candidate.retry_at = election_deadline(now);
  candidate.ask_again_at = now;
  candidate.granted = {options_.self};
  role_ = std::move(candidate);
  out.role_changes.push_back({RoleName::candidate, hard_state_.term, {}, "no leader is known"});
}

// Starts an election in a new term. If this member is the only voter, no pre-vote precedes this
// call, because the pre-vote would always succeed.
void Raft::campaign(bool transfer, Tick now, Output& out) {
  const char* reason = "no leader is known";
  if (transfer) reason = "the leader is handing over";
  if (std::holds_alternative<Candidate>(role_)) reason = "a majority would vote for it";
  abandon_waiting(reason, out);
  hard_state_.term = hard_state_.term.next();
  hard_state_.vote = options_.self;
  granted_to_.reset();
  if (!transfer) count_election();
  Candidate candidate;
  candidate.transfer = transfer;
  candidate.retry_at = election_deadline(now);
  candidate.ask_again_at = now;
  role_ = std::move(candidate);
  out.role_changes.push_back({RoleName::candidate, hard_state_.term, {}, reason});
}

void Raft::ask_for_votes(Tick now, Output& out) {
  Candidate& candidate = std::get<Candidate>(role_);
  if (!candidate.asking || now < candidate.ask_again_at) return;
  candidate.ask_again_at = {now.value + kHeartbeatTicks};
  VoteRequest request;
  request.pre_vote = candidate.pre_vote;
  request.transfer = candidate.transfer;
  request.last_index = log_.last_index();
  request.last_term = log_.last_term();
  for (const RaftId id : log_.configuration().members()) {
    if (!log_.configuration().is_voter(id) || candidate.granted.contains(id)) continue;
    send(id, request, out);
    if (candidate.pre_vote) out.messages.back().term = hard_state_.term.next();
  }
}

// Runs at the end of every step(). If this member has granted a vote, sends it once it is on disk.
// If this member is a candidate, counts its votes, and asks the members that haven't replied.
void Raft::advance_election(Tick now, Output& out) {
  const bool vote_is_durable =
      durable_hard_state_.term == hard_state_.term && durable_hard_state_.vote == hard_state_.vote;
  if (granted_to_ && vote_is_durable) {
    send(*granted_to_, VoteReply{false, true}, out);
    granted_to_.reset();
  }
  Candidate* candidate = std::get_if<Candidate>(&role_);
  if (candidate == nullptr) return;
  if (!candidate->pre_vote && vote_is_durable && log_.durable() == log_.last_index()) {
    candidate->asking = true;
    candidate->granted.insert(options_.self);
  }
  const bool won = has_majority(log_.configuration(),
                                [&](RaftId id) { return candidate->granted.contains(id); });
  if (!won) return ask_for_votes(now, out);
  if (!candidate->pre_vote) return become_leader(now, out);
  campaign(false, now, out);
}

void Raft::become_leader(Tick now, Output& out) {
  Leader leader;
  // A leader limits its uncommitted entries to kUncommittedBytesMax. Include those inherited from
  // earlier terms: they stay uncommitted until this term's first entry, a no-op, commits.
  for (Index i = commit_.next(); i <= log_.last_index(); i = i.next()) {
    leader.uncommitted_bytes += log_.at(i).bytes->size();
  }
  leader.first_index = log_.last_index().next();
  leader.heartbeat_at = {now.value + kHeartbeatTicks};
  leader.stable_since = now;
  arrival_.reset();
  role_ = std::move(leader);
  track_members(log_.last_index(), now);
  append(EntryKind::noop, {}, now);
  out.role_changes.push_back(
      {RoleName::leader, hard_state_.term, options_.self, "elected by a majority"});
}

void Raft::receive(const Sender& from, VoteRequest& request, Tick now, Output& out) {
  const bool up_to_date = std::tie(request.last_term, request.last_index) >=
                          std::make_tuple(log_.last_term(), log_.last_index());
  if (request.pre_vote) {
    // Refuses a pre-vote for the current term or an earlier one. The reply's term then tells the
    // candidate that it is behind.
    const bool granted = from.term > hard_state_.term && up_to_date;
    send(from.id, VoteReply{true, granted}, out);
    if (granted) out.messages.back().term = from.term;
    return;
  }
  const bool free = !hard_state_.vote && !leader();
  if (!up_to_date || (hard_state_.vote != from.id && !free)) {
    return send(from.id, VoteReply{false, false}, out);
  }
  // If this member was collecting pre-votes for itself, it gives that up now that it votes for
  // another member, and waits for that election's outcome.
  if (!std::holds_alternative<Follower>(role_)) {
    become_follower(hard_state_.term, {}, "it voted for another candidate", now, out);
  }
  hard_state_.vote = from.id;
  granted_to_ = from.id;
  std::get<Follower>(role_).election_at = election_deadline(now);
}

void Raft::receive(const Sender& from, VoteReply& reply, Tick, Output&) {
  Candidate* candidate = std::get_if<Candidate>(&role_);
  if (candidate == nullptr || candidate->pre_vote != reply.pre_vote || !reply.granted) return;
  const Term asked = reply.pre_vote ? hard_state_.term.next() : hard_state_.term;
  if (from.term == asked) candidate->granted.insert(from.id);
}

void Raft::receive(const Sender& from, TimeoutNow&, Tick now, Output& out) {
  const Follower* follower = std::get_if<Follower>(&role_);
  if (follower == nullptr || follower->leader != from.id) return;
  if (!may_campaign(now)) return;
  campaign(true, now, out);
}

}  // namespace skep::raft
