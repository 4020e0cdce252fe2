// The follower, candidate and leader roles, each with its role-specific state.
//
// Leaving a role discards its state, so nothing leaks from one term into the next. Pending requests
// are failed first (Raft::abandon_waiting).
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <set>
#include <variant>
#include <vector>

#include "core/raft/progress.hpp"
#include "core/raft/types.hpp"

namespace skep::raft {

struct Follower {
  RaftId leader;  // zero: unknown
  Tick election_at;
  Tick heard_at;       // when the leader was last heard, if there is one
  Index matched;       // equal to the leader's log up to here, durable or not
  Index acknowledged;  // the last index acknowledged to the leader
  uint64_t round = 0;  // the highest round from this leader
  bool reply_due = false;

  // A follower sends the leader one ReadIndex request at a time, on behalf of all reads in
  // `asking`. Reads that arrive meanwhile wait in `gathering`. `wire` is the id of the request in
  // flight, taken from Raft::wire_read_.
  ReadId wire;
  std::vector<ReadId> asking;
  std::vector<ReadId> gathering;
  Tick ask_again_at;
};

struct Candidate {
  bool pre_vote = false;  // the term has not changed yet
  bool transfer = false;  // the old leader asked for this election
  bool asking = false;  // requests may go out: term, vote and log are durable, or it is a pre-vote
  Tick retry_at;        // restart from pre-vote
  Tick ask_again_at;    // resend ungranted requests in the same term
  std::set<RaftId> granted;
};

struct Leader {
  struct Waiting {
    Index index;
    ProposalId proposal;
  };
  struct Read {
    RaftId from;  // zero: local read
    ReadId read;
    Index index;         // the read may proceed once this entry is applied
    uint64_t after = 0;  // confirmed by a majority's replies to later rounds
  };
  struct Handover {
    RaftId to;
    Tick until;
    bool told = false;  // TimeoutNow sent; resent with the next heartbeat
  };

  Index first_index;                        // this term's no-op; reads wait until that is committed
  std::deque<Waiting> waiting;              // in index order
  std::optional<ProposalId> member_change;  // a change whose final entry is not appended yet
  size_t uncommitted_bytes = 0;
  std::map<RaftId, Progress> others;
  uint64_t round = 0;  // of the last append sent
  Tick heartbeat_at;
  Tick stable_since;  // when it was elected, or last forgot a recent election
  std::optional<Handover> handover;

  std::vector<Read> reads_to_start;
  std::deque<Read> reads;                    // in order of `after`
  std::optional<uint64_t> read_round_after;  // where the last heartbeat round for reads began
};

using Role = std::variant<Follower, Candidate, Leader>;

}  // namespace skep::raft
