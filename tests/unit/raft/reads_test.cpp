// Tests read-index reads. "Guard" names the code whose removal was seen to fail the test.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "tests/unit/raft/group.hpp"

namespace skep::raft {
namespace {

Group quiet_group() {
  Group group = led_by_one(voters({1, 2, 3}), 3);
  group.bag.clear();
  return group;
}

}  // namespace

TEST_CASE("reads on the leader and on a follower see all earlier commits") {
  Group group = quiet_group();
  group.propose(1, "a");
  for (const uint64_t id : {1, 2}) {
    group.step(id, ReadRequest{{40 + id}});
    CHECK(group.member(id).reads.empty());
    group.settle();
    REQUIRE(group.member(id).reads.size() == 1);
    CHECK(group.member(id).reads[0].read == ReadId{40 + id});
    CHECK(group.member(id).reads[0].index == Index{2});
  }
}

// Guard: Read::after in serve_reads.
TEST_CASE("an answer to an earlier round does not confirm a later read (trap 14)") {
  Group group = quiet_group();
  group.step(1, ReadRequest{{1}});
  group.deliver(0);
  group.deliver(0);  // both followers answer
  REQUIRE(group.count(is<AppendReply>) == 2);
  group.deliver(0);
  REQUIRE(group.member(1).reads.size() == 1);
  group.step(1, ReadRequest{{2}});
  group.deliver(0, true);  // the other reply to the first read's round, delivered twice
  group.deliver(0);
  CHECK(group.member(1).reads.size() == 1);
  group.settle();
  CHECK(group.member(1).reads.size() == 2);
}

// Guard: the reply to an append from an older term has no round (settle_term). Found by the
// simulator.
TEST_CASE(
    "a leader's append from an earlier term neither confirms a read nor marks a member as lost") {
  Group group = quiet_group();
  REQUIRE(group.elect(2));
  REQUIRE(group.elect(1));
  group.run(2 * kHeartbeatTicks);
  group.propose(1, "a");
  group.bag.clear();
  group.dropped_by_the_network = [](const Message& m) { return is<AppendRequest>(m); };
  group.step(1, ReadRequest{{1}});
  // An old term's round numbers can collide with current ones, so try them all.
  for (uint64_t round = 1; round <= 200; ++round) {
    group.step(2, message(1, 2, 1, AppendRequest{{}, {}, {}, {}, round}));
    group.step(3, message(1, 3, 1, AppendRequest{{}, {}, {}, {}, round}));
  }
  CHECK(group.count(is<AppendReply>) == 400);
  group.settle();
  CHECK(group.member(1).reads.empty());
  CHECK(group.member(1).refused.empty());
  group.dropped_by_the_network = nullptr;
  group.run(2 * kHeartbeatTicks);
  CHECK(group.member(1).reads.size() == 1);
}

// Guard: the no-op check in serve_reads.
TEST_CASE("no read is answered before the leader has committed in its term (trap 14)") {
  Group group(voters({1, 2, 3}), 3);
  group.dropped_by_the_network = [](const Message& m) {
    return is<AppendRequest>(m) && !std::get<AppendRequest>(m.body).entries.empty();
  };
  REQUIRE(group.elect(1));
  group.step(1, ReadRequest{{1}});
  group.step(2, message(1, 2, 1, AppendRequest{{}, {}, {}, {}, 1}));
  group.step(2, ReadRequest{{2}});
  group.run(2 * kHeartbeatTicks);
  CHECK(group.member(1).reads.empty());
  CHECK(group.member(2).reads.empty());
  group.dropped_by_the_network = nullptr;
  group.run(2 * kHeartbeatTicks);
  CHECK(group.member(1).reads.size() == 1);
  CHECK(group.member(2).reads.size() == 1);
}

// Guard: the wait for a majority in serve_reads.
TEST_CASE("a leader that doesn't know it was replaced answers no read") {
  Group group = quiet_group();
  group.dropped_by_the_network = cut_off(1);
  group.step(1, ReadRequest{{1}});
  group.settle();
  CHECK(group.member(1).reads.empty());
  group.run(kElectionTicksMin + 1);
  REQUIRE(group.member(1).reads.size() == 1);
  CHECK_FALSE(group.member(1).reads[0].index.has_value());
}

// Guard: read_round_after in serve_reads.
TEST_CASE("queued reads share a round") {
  Group group = quiet_group();
  for (uint64_t id = 1; id <= 100; ++id) group.step(1, ReadRequest{{id}});
  CHECK(group.bag.size() == 2);
  size_t sent = 0;
  group.dropped_by_the_network = [&](const Message&) { return ++sent == 0; };
  group.settle();
  CHECK(group.member(1).reads.size() == 100);
  CHECK(sent == 8);  // the first read's round, and one for the 99 others
}

// Guard: the retry in ask_leader.
TEST_CASE("a follower retries when the request or the reply is lost") {
  Group group = quiet_group();
  int lost = 0;
  group.dropped_by_the_network = [&](const Message& m) {
    return (is<ReadIndexRequest>(m) || is<ReadIndexReply>(m)) && ++lost <= 2;
  };
  for (uint64_t id = 1; id <= 3; ++id) group.step(2, ReadRequest{{id}});
  group.settle();
  CHECK(group.member(2).reads.empty());
  group.run(20);
  REQUIRE(group.member(2).reads.size() == 3);
  CHECK(group.member(2).reads[2].index == Index{1});
}

// Guard: abandon_waiting for a follower's reads.
TEST_CASE("a follower's reads fail when it loses its leader") {
  Group group = quiet_group();
  group.dropped_by_the_network = cut_off(1);
  group.step(2, ReadRequest{{1}});
  group.run(kElectionTicksMax + 1);
  REQUIRE(group.member(2).reads.size() == 1);
  CHECK(group.member(2).reads[0].index.error().kind == ErrorKind::unavailable);
}

TEST_CASE("pending reads are bounded on the leader and on a follower") {
  Group group = quiet_group();
  for (const uint64_t id : {1, 2}) {
    for (uint64_t read = 0; read < kPendingReadsMax; ++read) group.step(id, ReadRequest{{read}});
    CHECK(group.member(id).reads.empty());
    group.step(id, ReadRequest{{99'999}});
    REQUIRE(group.member(id).reads.size() == 1);
    CHECK(group.member(id).reads[0].index.error().kind == ErrorKind::exhausted);
  }
}

}  // namespace skep::raft
