// Several members in one transcript. Messages stay in flight until a command delivers them.
//
//   group voters=1,2,3 [learners=4] [count=5]    unlisted members start as joiners
//   N campaign            ticks N until it requests votes
//   N tick T | N propose ID BYTES | N read ID | N change ID voters=.. learners=.. | N transfer TO
//   N persisted           completes N's disk write
//   N snapshot keep=K     snapshots everything N has applied
//   N crash | N restart   loses unconfirmed writes
//   deliver [A>B]         delivers the messages in flight, or only those from A to B
//   drop [A>B]            drops them instead
//   cut A B | heal        partitions the two; removes all partitions
//   settle                runs messages, disks and chunks until idle
//   run T                 ticks all members T times, settling after each
//   messages | state
//
// Single-step commands print the messages sent. settle and run print only what the members report
// to their callers.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <deque>
#include <istream>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/raft/raft.hpp"

namespace skep::script {

class RaftGroup {
 public:
  // `words`: the arguments of "group".
  explicit RaftGroup(std::istream& words);

  std::string run(const std::string& command);

 private:
  struct Member {
    raft::Restored disk;
    std::string snapshot;
    raft::Index arriving;
    std::string arrived;
    std::optional<raft::Raft> raft;
    std::optional<raft::Persist> asked;
    std::vector<std::string> applied;
    raft::Index applied_index;
  };
  enum class Detail : uint8_t { everything, changes };

  std::string of_member(uint64_t id, std::istream& words);
  std::string start(uint64_t id);
  std::string step(uint64_t id, raft::Input input, Detail detail);
  std::string carry_out(uint64_t id, raft::Output output, Detail detail);
  std::string persisted(uint64_t id, Detail detail);
  std::string campaign(uint64_t id);
  std::string deliver(const std::string& pair, Detail detail);
  std::string drop(const std::string& pair);
  std::string settle();
  std::string ticks(uint64_t count);
  std::string state() const;

  raft::Tick now_;
  std::map<uint64_t, Member> members_;
  std::deque<raft::Message> in_flight_messages_;
  std::set<std::pair<uint64_t, uint64_t>> cuts_;
};

}  // namespace skep::script
