// The follower's side of replication: appends the leader's entries and acknowledges durable ones.
//
// An acknowledgement reports how far this log is durable and matches the leader's. It is
// cumulative, and is sent when the disk write completes, not when entries arrive. A heartbeat is
// answered immediately with what is durable so far, so a slow disk is not mistaken for a dead
// member. Follower::matched is the log prefix known to match in this term, durable or not.
//
// Entries at or below the commit index are known to match, and are never truncated. So a request
// whose previous_index is in that range, or below the snapshot, is not treated as a conflict.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>

#include "core/raft/raft.hpp"

namespace skep::raft {

// Whether the request gives another term for an entry that we have committed. Committed entries are
// the same on all members, so such a leader must not be followed.
bool Raft::contradicts_committed(const AppendRequest& request) const {
  const auto differs = [&](Index index, Term term) {
    return index <= commit_ && log_.term_at(index).value_or(term) != term;
  };
  if (differs(request.previous_index, request.previous_term)) return true;
  return std::any_of(request.entries.begin(), request.entries.end(),
                     [&](const Entry& entry) { return differs(entry.index, entry.term); });
}

void Raft::receive(const Sender& from, AppendRequest& request, Tick now, Output& out) {
  if (contradicts_committed(request)) {
    return refuse(
        from.id, ErrorKind::internal,
        "what it sends differs from what is committed here: the cluster's data is damaged", out);
  }
  hear_leader(from.id, now, out);
  Follower& follower = std::get<Follower>(role_);
  follower.round = std::max(follower.round, request.round);
  const bool below = request.previous_index <= commit_;
  if (!below && log_.term_at(request.previous_index) != request.previous_term) {
    AppendReply reply;
    reply.rejected = true;
    reply.previous_index = request.previous_index;
    reply.conflict_index = log_.last_not_after(request.previous_index, request.previous_term);
    reply.conflict_term = log_.term_at(reply.conflict_index).value_or(Term{});
    reply.round = request.round;
    return send(from.id, reply, out);
  }
  follower.matched = std::max(follower.matched, below ? commit_ : request.previous_index);
  // Ignore the entries while a received snapshot is being installed: it replaces the whole log.
  if (!arrival_is_complete()) take_entries(request);
  if (request.commit_only) return;  // the sender knows what is durable here
  follower.reply_due =
      follower.reply_due || follower.matched <= log_.durable() || request.entries.empty();
}

// Appends the request's entries. Requires: the log matches its previous_index and previous_term.
void Raft::take_entries(AppendRequest& request) {
  Follower& follower = std::get<Follower>(role_);
  for (Entry& entry : request.entries) {
    if (entry.index <= commit_) continue;
    const std::optional<Term> here = log_.term_at(entry.index);
    if (here == entry.term) continue;
    if (here) log_.truncate_from(entry.index);
    log_.append(std::move(entry));
  }
  const Index end{request.previous_index.value + request.entries.size()};
  follower.matched = std::max(follower.matched, end);
  // Don't commit beyond this request's last entry. Later entries in this follower's log may be left
  // over from an older term, and differ from the leader's.
  commit_ = std::max(commit_, std::min(request.commit, end));
}

void Raft::acknowledge(Output& out) {
  Follower* follower = std::get_if<Follower>(&role_);
  if (follower == nullptr || !follower->leader) return;
  if (durable_hard_state_.term != hard_state_.term) return;
  const Index match = std::min(follower->matched, log_.durable());
  if (!follower->reply_due && match <= follower->acknowledged) return;
  follower->reply_due = false;
  follower->acknowledged = std::max(follower->acknowledged, match);
  AppendReply reply;
  reply.match = match;
  reply.round = follower->round;
  send(follower->leader, reply, out);
}

}  // namespace skep::raft
