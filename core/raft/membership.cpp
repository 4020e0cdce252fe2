// Membership changes and leadership transfer.
//
// A voter change goes through a joint configuration, in which both halves must agree. Once that
// commits, the current leader completes the change, even if it did not start it and only found it
// in its log. Learners don't count towards quorums, so one entry adds or removes them.
//
// A leader that is not in the new configuration keeps leading, without counting itself, until the
// final entry commits; before that, no other member may know of the change. It then transfers
// leadership and steps down.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <algorithm>

#include "core/raft/raft.hpp"

namespace skep::raft {
namespace {

// How long the leader keeps notifying a member of its removal.
constexpr uint64_t kRemovalNoticeTicks = 2 * kElectionTicksMax;

Status not_yet(RaftId id, const std::string& why) {
  return fail(ErrorKind::precondition, fmt::format("raft member {} {}", id.value, why));
}

}  // namespace

void Raft::on(const ChangeConfiguration& change, Tick now, Output& out) {
  const auto drop = [&](Error why) { out.dropped.push_back({change.id, std::move(why)}); };
  if (broken_) return drop({ErrorKind::unavailable, broken_->message});
  Leader* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr) return drop({ErrorKind::unavailable, "this manager is not the leader"});
  if (leader->handover) {
    return drop({ErrorKind::unavailable, "this manager is handing over leadership"});
  }
  Configuration next = change.configuration;
  next.disks = disks_for(next);
  if (Status may = may_change_to(next, now); !may) return drop(may.error());
  const std::vector<RaftId> voters = log_.configuration().voters;
  if (next.voters == voters) {
    const Index index = append(EntryKind::configuration, encode(next), now);
    leader->waiting.push_back({index, change.id});
    return;
  }
  next.outgoing = voters;
  next.disks = disks_for(next);
  append(EntryKind::configuration, encode(next), now);
  leader->member_change = change.id;
}

// Checks whether the group's membership can safely be changed to `wanted` now. Requires: this
// member is the leader.
Status Raft::may_change_to(const Configuration& wanted, Tick now) const {
  SKEP_TRY(check(wanted));
  if (wanted.is_joint())
    return fail(ErrorKind::invalid, "raft: a joint configuration can't be the target of a change");
  const Leader& leader = std::get<Leader>(role_);
  const Configuration& present = log_.configuration();
  // The leader must commit an entry of its own term before it changes the membership. Otherwise an
  // earlier leader's unfinished membership change could still take effect too, and the two
  // configurations could have majorities with no member in common.
  if (commit_ < leader.first_index) {
    return fail(ErrorKind::precondition, "the leader has not committed anything in its term yet");
  }
  if (present.is_joint() || log_.configuration_index() > commit_) {
    return fail(ErrorKind::precondition,
                "another change of the manager group is still in progress");
  }
  for (const RaftId id : wanted.voters) {
    if (present.is_voter(id)) continue;
    const auto found = leader.others.find(id);
    if (!present.is_learner(id) || found == leader.others.end()) {
      return not_yet(id, "has to be a learner before it can vote");
    }
    const Progress& member = found->second;
    if (member.state() == ProgressState::refused) return not_yet(id, "has lost its data");
    // Require that the learner has acknowledged an entry. Otherwise, with a log shorter than
    // kCaughtUpEntries, even a learner that has received nothing would pass the next check.
    if (!is_active(member, now) || !member.match()) return not_yet(id, "is not responding");
    if (member.match().value + kCaughtUpEntries < log_.last_index().value) {
      return not_yet(id,
                     fmt::format("lacks {} entries; it can vote once it lacks no more than {}",
                                 log_.last_index().value - member.match().value, kCaughtUpEntries));
    }
  }
  return {};
}

// Returns the disk ids (incarnations) to record in `wanted`. A member keeps its recorded disk. A
// new voter's disk is known from its messages, since it must have replied in order to catch up.
std::vector<MemberDisk> Raft::disks_for(const Configuration& wanted) const {
  std::vector<MemberDisk> disks;
  for (const RaftId id : wanted.members()) {
    Incarnation incarnation = log_.configuration().disk_of(id);
    const auto heard = incarnations_.find(id);
    if (!incarnation && wanted.is_voter(id) && heard != incarnations_.end()) {
      incarnation = heard->second;
    }
    if (!incarnation && wanted.is_voter(id) && id == options_.self) {
      incarnation = options_.incarnation;
    }
    if (incarnation) disks.push_back({id, incarnation});
  }
  return disks;
}

// Keeps one Progress for each other member. Removed members keep theirs for a while so that they
// learn of their removal and stop requesting votes. A new member is first sent the entries after
// `assumed_last`.
void Raft::track_members(Index assumed_last, Tick now) {
  Leader& leader = std::get<Leader>(role_);
  const Configuration& configuration = log_.configuration();
  for (auto& [id, member] : leader.others) {
    if (configuration.contains(id)) {
      member.leaves_at.reset();
    } else if (!member.leaves_at) {
      member.leaves_at = Tick{now.value + kRemovalNoticeTicks};
    }
  }
  for (const RaftId id : configuration.members()) {
    if (id != options_.self) leader.others.try_emplace(id, assumed_last, now);
  }
}

// Completes a membership change: once the joint configuration (old and new voters) is committed,
// the leader appends the final configuration. Runs at the end of every step().
void Raft::advance_membership(Tick now, Output&) {
  Leader* leader = std::get_if<Leader>(&role_);
  const Configuration& present = log_.configuration();
  if (leader == nullptr || commit_ < leader->first_index || !present.is_joint()) return;
  if (log_.configuration_index() > commit_) return;
  Configuration final = present;
  final.outgoing.clear();
  final.disks = disks_for(final);
  const Index index = append(EntryKind::configuration, encode(final), now);
  if (!leader->member_change) return;
  leader->waiting.push_back({index, *leader->member_change});
  leader->member_change.reset();
}

// --- leadership transfer -------------------------------------------------------------------

void Raft::on(const TransferLeadership& transfer, Tick now, Output&) {
  Leader* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr) return;
  std::optional<RaftId> to = transfer.to;
  if (!*to) to = best_successor(now);
  if (!to || *to == options_.self || !log_.configuration().is_voter(*to)) return;
  leader->handover = Leader::Handover{*to, {now.value + timeout_ticks_min()}, false};
}

// Runs at the end of every step. Transfers leadership once the chosen successor has caught up, or
// when this member is no longer a voter.
void Raft::advance_handover(Tick now, Output& out) {
  Leader* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr) return;
  const Configuration& configuration = log_.configuration();
  if (!configuration.is_voter(options_.self) && log_.configuration_index() <= handed_out_) {
    return yield_leadership("this manager is no longer a voter", now, out);
  }
  if (!leader->handover || leader->handover->told) return;
  const auto member = leader->others.find(leader->handover->to);
  if (member == leader->others.end() || !configuration.is_voter(leader->handover->to)) {
    leader->handover.reset();
  } else if (member->second.match() == log_.last_index()) {
    leader->handover->told = true;
    send(member->first, TimeoutNow{}, out);
  }
}

void Raft::yield_leadership(const std::string& reason, Tick now, Output& out) {
  if (const std::optional<RaftId> next = best_successor(now)) send(*next, TimeoutNow{}, out);
  become_follower(hard_state_.term, {}, reason, now, out);
}

}  // namespace skep::raft
