// Tests elections with several members. "Guard" names the code whose removal was seen to fail the
// test.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "tests/unit/raft/group.hpp"

namespace skep::raft {

TEST_CASE("three members elect a leader, and one that starts late follows it") {
  Group group(voters({1, 2, 3}), 3);
  group.crash(3);
  REQUIRE(group.run_until([&] { return group.leader().has_value(); }));
  group.restart(3);
  group.run(2);
  CHECK(group.raft(3).leader() == RaftId{*group.leader()});
  CHECK(group.raft(3).commit() == group.raft(*group.leader()).commit());
}

TEST_CASE("followers need no ticks while heartbeats arrive, and notice a dead leader in time") {
  Group group = led_by_one(voters({1, 2, 3}), 3);
  std::map<uint64_t, uint64_t> ticks;  // by member
  const auto pass_one_tick = [&] {
    group.time_passes();
    for (uint64_t id = 1; id <= 3; ++id) {
      if (!group.up(id) || group.now() < group.raft(id).idle_until()) continue;
      group.tick(id);
      ++ticks[id];
    }
    group.settle();
  };
  for (uint64_t tick = 0; tick < 50 * kHeartbeatTicks; ++tick) pass_one_tick();
  CHECK(ticks[1] == 50);
  CHECK(ticks[2] + ticks[3] == 0);
  group.crash(1);
  for (uint64_t tick = 0; tick < kElectionTicksMax; ++tick) pass_one_tick();
  CHECK(group.raft(2).leader() != RaftId{1});
  CHECK(group.raft(3).leader() != RaftId{1});
}

// Regression: with a fixed timeout, each election was given up before its second disk write ended.
TEST_CASE("members with slow disks elect a leader, and keep it most of the time") {
  const uint64_t write_ticks = GENERATE(kElectionTicksMax - 4, 2 * kElectionTicksMax);
  Group group(voters({1, 2, 3}), 3, GENERATE(1u, 2u, 3u));
  group.slow_disks = {1, 2, 3};
  std::map<uint64_t, uint64_t> waited;  // by member
  uint64_t ticks_with_leader = 0;
  constexpr uint64_t kTicks = 4000;
  for (uint64_t tick = 0; tick < kTicks; ++tick) {
    group.run(1);
    for (uint64_t id = 1; id <= 3; ++id) {
      if (!group.member(id).asked || ++waited[id] < write_ticks) continue;
      waited[id] = 0;
      group.flush(id);
    }
    const std::optional<uint64_t> leader = group.leader();
    if (!leader || !group.raft(*leader).leader_is_ready()) continue;
    ++ticks_with_leader;
    if (tick % 10 == 0) group.propose(*leader, "x");
  }
  CHECK(ticks_with_leader > kTicks * 2 / 3);
}

namespace {

// Three voters whose leaders' disks have stalled in turn, until the timeout can't grow any more.
// Member 1 leads.
Group three_after_many_elections() {
  Group group = three_led_by_one();
  for (uint64_t stalls = 1; stalls < kRecentElectionsMax; ++stalls) {
    const uint64_t leader = *group.leader();
    group.slow_disks = {leader};
    group.propose(leader, "x");
    REQUIRE(group.run_until([&] { return group.leader().value_or(leader) != leader; }));
    group.slow_disks = {};
    group.run(1);
  }
  group.step(*group.leader(), TransferLeadership{{1}});
  group.run(1);
  REQUIRE(group.leader() == 1u);
  REQUIRE(group.raft(1).timeout_factor() == 8);
  return group;
}

}  // namespace

TEST_CASE("planned transfers of leadership don't lengthen the election timeout") {
  Group group = three_led_by_one();
  for (uint64_t from = 0; from < 6; ++from) {
    group.step(from % 3 + 1, TransferLeadership{{(from + 1) % 3 + 1}});
    group.run(1);
  }
  CHECK(group.raft(1).term() == Term{7});
  CHECK(group.raft(1).timeout_factor() == 1);
}

TEST_CASE("members that know that they are slow get the longest timeout with one election") {
  Group group = three_led_by_one();
  for (uint64_t id = 1; id <= 3; ++id) group.raft(id).set_peers_slow(true);
  group.run(2 * kElectionTicksMax);
  CHECK(group.raft(1).timeout_factor() == 1);  // a leader can't be sure that its followers hear it
  group.dropped_by_the_network = cut_off(1);
  REQUIRE(group.run_until([&] { return group.raft(2).is_leader() || group.raft(3).is_leader(); }));
  for (const uint64_t id : {2u, 3u}) CHECK(group.raft(id).timeout_factor() == 8);
}

TEST_CASE("the election timeout returns to its usual length under a leader that lasts") {
  Group group = three_after_many_elections();
  group.run((8 + 4 + 2) * kElectionTicksMin * kTimeoutsToForgetElection + 2 * kHeartbeatTicks);
  for (uint64_t id = 1; id <= 3; ++id) CHECK(group.raft(id).timeout_factor() == 1);
  CHECK(group.leader() == 1u);
}

// Otherwise nodes would stay with the old leader while their leases at the new one expire.
// Guard: settle_term takes recent_elections from the leader.
TEST_CASE("restarted followers wait as long as their leader before they replace it") {
  Group group = three_after_many_elections();
  for (const uint64_t id : {2u, 3u}) {
    group.crash(id);
    group.restart(id);
  }
  group.run(2 * kHeartbeatTicks);
  group.dropped_by_the_network = cut_off(1);
  REQUIRE(group.run_until([&] { return group.raft(2).is_leader() || group.raft(3).is_leader(); }));
  CHECK_FALSE(group.raft(1).is_leader());
}

// Guard: advance_election sends a granted vote only when vote_is_durable.
TEST_CASE("a vote is durable before it is sent (trap 3)") {
  Group group(voters({1, 2, 3}), 3);
  VoteRequest request;
  group.step(2, message(1, 2, 1, request));
  CHECK(group.count(is<VoteReply>) == 0);
  CHECK(group.raft(2).hard_state().vote == RaftId{1});
  CHECK(group.flush(2));
  REQUIRE(group.count(is<VoteReply>) == 1);
  CHECK(std::get<VoteReply>(group.bag[0].body).granted);
}

// Guard: Candidate::asking waits for the disk in advance_election.
TEST_CASE("a candidate requests votes once its own vote and log are durable (trap 3)") {
  Group group(voters({1, 2, 3}), 3);
  group.slow_disks = {1};
  for (int i = 0; i < 25; ++i) {
    group.time_passes();
    group.tick(1);
    group.settle();
  }
  CHECK(group.raft(1).role() == RoleName::candidate);
  CHECK(group.raft(2).term() == Term{0});  // only pre-votes went out
  group.flush(1);
  CHECK(group.count(is<VoteRequest>) == 2);
}

// Guard: the retry in ask_for_votes.
TEST_CASE("vote requests with lost replies are retried in the same term (trap 20)") {
  Group group(voters({1, 2, 3}), 3);
  int lost = 0;
  group.dropped_by_the_network = [&](const Message& m) {
    const VoteReply* reply = std::get_if<VoteReply>(&m.body);
    return reply != nullptr && !reply->pre_vote && ++lost <= 4;
  };
  REQUIRE(group.elect(1));
  CHECK(lost > 4);
  CHECK(group.raft(1).term() == Term{1});
}

// Guard: leader_is_alive in settle_term.
TEST_CASE("a member returning from a partition does not depose the leader (trap 13)") {
  Group group = three_led_by_one();
  group.run(5);
  group.dropped_by_the_network = cut_off(3);
  group.run(100);
  CHECK(group.raft(3).role() == RoleName::candidate);
  CHECK(group.raft(3).term() == Term{1});  // pre-votes raise no term
  group.dropped_by_the_network = nullptr;
  // Member 3's request comes before the leader's next heartbeat.
  group.time_passes();
  for (uint64_t tick = 0; tick < 2 * kHeartbeatTicks; ++tick) {
    group.step(2, message(3, 2, 2, VoteRequest{true, false, {1}, {1}}));
    group.step(2, message(3, 2, 2, VoteRequest{false, false, {1}, {1}}));
  }
  group.run(40);
  CHECK(group.raft(1).is_leader());
  CHECK(group.raft(1).term() == Term{1});
  CHECK(group.raft(3).leader() == RaftId{1});
}

// Guard: the quorum check in Raft::lead.
TEST_CASE("a leader that loses contact with a majority steps down and answers all waiters") {
  Group group = three_led_by_one();
  group.dropped_by_the_network = cut_off(1);
  group.step(1, Propose{{77}, "lost"});
  group.step(1, ReadRequest{{5}});
  group.run(kElectionTicksMin + 1);
  CHECK_FALSE(group.raft(1).is_leader());
  REQUIRE(group.member(1).dropped.size() == 1);
  CHECK(group.member(1).dropped[0].why.kind == ErrorKind::unknown_outcome);
  REQUIRE(group.member(1).reads.size() == 1);
  CHECK(group.member(1).reads[0].index.error().kind == ErrorKind::unavailable);
}

// In a one-way partition, a leader that receives nothing must step down. Guard: as above.
TEST_CASE("a leader that can send but not receive is replaced") {
  Group group = three_led_by_one();
  group.dropped_by_the_network = [](const Message& m) { return m.to == RaftId{1}; };
  REQUIRE(group.run_until([&] { return group.leader().value_or(1) != 1; }));
  CHECK_FALSE(group.raft(1).is_leader());
}

// Guard: receive(VoteRequest) doesn't check whether this member is a voter.
TEST_CASE("a learner answers vote requests, since it may be a voter without knowing") {
  Group group(with_learners(voters({1, 2}), {3}), 3);
  group.step(3, message(1, 3, 1, VoteRequest{}));
  group.flush(3);
  REQUIRE(group.count(of<VoteReply>(3)) == 1);
  CHECK(std::get<VoteReply>(group.bag.back().body).granted);
}

// Guards: the log check and the earlier-vote check in receive(VoteRequest).
TEST_CASE("a candidate with an older log is not elected, and a member votes once per term") {
  Group group = three_led_by_one();
  group.dropped_by_the_network = cut_off(3);
  group.propose(1, "a");
  group.run(1);
  group.dropped_by_the_network = nullptr;
  group.crash(1);
  CHECK_FALSE(group.elect(3));
  CHECK(group.elect(2));
  group.bag.clear();
  uint64_t term = group.raft(2).term().value + 10;
  group.step(2, message(3, 2, term, VoteRequest{false, true, {1}, {1}}));
  CHECK_FALSE(std::get<VoteReply>(group.bag.back().body).granted);
  CHECK(group.raft(2).hard_state().vote == RaftId{0});
  group.bag.clear();
  term += 10;
  group.time_passes();
  group.step(3, message(1, 3, term, VoteRequest{false, true, {50}, {term - 1}}));
  group.step(3, message(2, 3, term, VoteRequest{false, true, {60}, {term - 1}}));
  group.flush(3);
  REQUIRE(group.count(of<VoteReply>(3)) == 2);
  CHECK(group.raft(3).hard_state().vote == RaftId{1});
}

// Guard: the answer to a leader of an older term in settle_term.
TEST_CASE("a member in a later term does not stay cut off from a leader in an earlier one") {
  Group group = three_led_by_one();
  group.crash(3);
  group.member(3).disk.hard_state.term = {9};
  group.restart(3);
  REQUIRE(group.run_until(
      [&] { return group.leader() && group.raft(*group.leader()).term() > Term{9}; }));
  group.run(5);
  CHECK(group.raft(3).leader() == RaftId{*group.leader()});
}

// Guard: the disk check in Raft::lead and, for the second part, the one in may_campaign.
TEST_CASE("a leader whose disk hangs steps down and waits for the disk (trap 29)") {
  Group group = three_led_by_one();
  group.slow_disks = {1};
  group.propose(1, "x");
  REQUIRE(group.run_until([&] { return group.leader().value_or(1) != 1; }));
  CHECK_FALSE(group.raft(1).is_leader());
  const uint64_t next = *group.leader();
  CHECK(group.member(next).applied == std::vector<std::string>{"x"});  // the entry went out in time
  group.crash(next);
  group.dropped_by_the_network = cut_off(1);
  group.member(1).roles.clear();
  group.run(100);
  CHECK(group.raft(1).role() == RoleName::follower);
  group.slow_disks.clear();
  group.dropped_by_the_network = nullptr;
  REQUIRE(group.run_until([&] { return group.leader().has_value(); }));
}

TEST_CASE("the only voter stays leader even if its disk hangs") {
  Group group(with_learners(voters({1}), {2}), 2);
  REQUIRE(group.elect(1));
  group.slow_disks = {1};
  group.propose(1, "x");
  group.run(100);
  CHECK(group.raft(1).is_leader());
}

TEST_CASE("leadership is transferred to the requested member once it has caught up") {
  Group group = three_led_by_one();
  group.dropped_by_the_network = between(1, 3);
  group.propose(1, "a");
  group.step(1, TransferLeadership{{3}});
  group.settle();
  CHECK(group.raft(1).transferring());
  group.step(1, Propose{{99}, "no"});
  REQUIRE(group.member(1).dropped.size() == 1);
  CHECK(group.member(1).dropped[0].why.kind == ErrorKind::unavailable);
  group.dropped_by_the_network = nullptr;
  group.run(5);
  CHECK(group.raft(3).is_leader());
  CHECK(group.raft(3).term() == Term{2});
}

// Guard: the hand-over timeout in Raft::lead.
TEST_CASE("an unanswered hand-over is aborted after an election timeout") {
  Group group = three_led_by_one();
  group.crash(3);
  group.step(1, TransferLeadership{{3}});
  group.run(kElectionTicksMin - 1);
  CHECK(group.raft(1).transferring());
  group.run(1);
  CHECK_FALSE(group.raft(1).transferring());
  group.propose(1, "again");
  group.run(2);
  CHECK(group.member(2).applied.back() == "again");
  group.step(1, TransferLeadership{});  // to any member
  group.settle();
  CHECK(group.raft(2).is_leader());
}

}  // namespace skep::raft
