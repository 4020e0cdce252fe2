// Messages that no correct member sends. Raft can't keep its data safe from a malicious member, but
// no message may crash the process.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "tests/unit/raft/group.hpp"
#include "tests/unit/runner.hpp"

namespace skep::raft::hostile_test {
namespace {

// Drives member 1 with random messages, close enough to its state to pass the first checks.
class Fuzzer {
 public:
  Fuzzer(Raft raft, Tick now, uint64_t seed) : raft_(std::move(raft)), now_(now), random_(seed) {}

  void step() {
    Output out = raft_.step(input(), now_);
    if (out.persist) disk_.push_back(out.persist->done());
    if (out.store_chunk) disk_.push_back(ChunkStored{out.store_chunk->at.index, 1, flip()});
  }
  const Raft& raft() const { return raft_; }

 private:
  bool flip() { return random_() % 2 == 0; }
  uint64_t up_to(uint64_t value) {
    return value - std::min<uint64_t>(value, flip() ? 0 : random_() % 5);
  }
  Index index() { return {up_to(raft_.last_index().value + random_() % 2)}; }
  Term term() { return {up_to(raft_.term().value)}; }
  Configuration configuration() {
    Configuration made;
    for (uint64_t id = 1; id <= 3; ++id) {
      if (random_() % 4 != 0) (flip() ? made.voters : made.learners).push_back({id});
      if (random_() % 4 == 0) made.outgoing.push_back({id});
    }
    return made;
  }
  AppendRequest append() {
    AppendRequest request{index(), term(), {}, index(), 1};
    if (flip())
      request.previous_term = raft_.log().term_at(request.previous_index).value_or(Term{});
    for (uint64_t at = request.previous_index.value + 1; flip(); ++at) {
      const uint64_t in = term().value;
      request.entries.push_back(
          flip() ? entry(in, at)
                 : entry(in, at, encode(configuration()), EntryKind::configuration));
    }
    return request;
  }
  MessageBody body() {
    switch (random_() % 10) {
      case 0:
        return VoteRequest{flip(), flip(), index(), term()};
      case 1:
        return VoteReply{flip(), true};
      case 2:
        return AppendReply{flip(), index(), index(), index(), term(), random_() % 8};
      case 3:
        return SnapshotChunk{{index(), term(), configuration()}, 0, entry(1, 1).bytes};
      case 4:
        return SnapshotReply{index(), random_(), flip(), flip()};
      case 5:
        return TimeoutNow{};
      case 6:
        return ReadIndexRequest{{random_()}};
      default:
        return append();
    }
  }
  Input input() {
    const uint64_t choice = random_() % 40;
    if (choice == 0) return SnapshotTaken{raft_.handed_out(), random_() % 3};
    if (choice == 1) return Propose{{random_()}, "x"};
    if (choice < 4) {
      now_.value += random_() % kElectionTicksMin;
      return TimePassed{};
    }
    if (choice < 14 && !disk_.empty()) {
      Input done = std::move(disk_.front());
      disk_.pop_front();
      return done;
    }
    const uint64_t from = 2 + random_() % 3;
    return message(from, 1, raft_.term().value + (choice == 39 ? 1 : 0), body());
  }

  Raft raft_;
  Tick now_;
  std::mt19937_64 random_;
  std::deque<Input> disk_;  // completions not delivered yet
};

}  // namespace

TEST_CASE("a second leader in one term is refused (trap 11)") {
  Group group = three_led_by_one();
  const uint64_t from = GENERATE(3u, 9u);
  const uint64_t to = GENERATE(1u, 2u);
  group.step(to, message(from, to, 1, AppendRequest{{}, {}, {}, {}, 1}));
  group.step(to, message(from, to, 1, SnapshotChunk{{{5}, {1}, {}}, 0, entry(1, 1).bytes}));
  CHECK(group.member(to).refused.size() == 2);
  CHECK(group.raft(to).leader() == RaftId{1});
}

TEST_CASE("a message can't lengthen the election timeout beyond its limit") {
  Group group = three_led_by_one();
  Message hostile = message(3, 2, 2, AppendRequest{{}, {}, {}, {}, 1});
  hostile.recent_elections = kRecentElectionsMax + 1;
  group.step(2, hostile);
  CHECK(group.member(2).refused.size() == 1);
  CHECK(group.raft(2).timeout_factor() == 1);
}

TEST_CASE("a message can't use up the terms") {
  Group group = three_led_by_one();
  group.step(2, message(3, 2, uint64_t{1} << 62, AppendRequest{{}, {}, {}, {}, 1}));
  CHECK(group.member(2).refused.size() == 1);
  CHECK(group.raft(2).leader() == RaftId{1});
}

// Regression: once elected, the receiver added its own disk and asserted on the result.
TEST_CASE("a configuration with too many members in total is refused") {
  Group group(voters({1, 2}), 2);
  group.member(1).incarnation = {7};
  group.restart(1);
  Configuration crowded{{{1}}, {}, {{1}}};
  for (uint64_t id = 10; id < 10 + kMembersMax; ++id) {
    crowded.learners.push_back({id});
    crowded.disks.push_back({{id}, {id}});
  }
  const Entry change = entry(1, 1, encode(crowded), EntryKind::configuration);
  group.step(1, message(2, 1, 1, AppendRequest{{}, {}, {change}, {}, 1}));
  group.dropped_by_the_network = cut_off(1);
  group.run(2 * kElectionTicksMax);
  CHECK(group.member(1).refused.size() == 1);
}

// Regression: each pair of replies queued a read, and the disk thread asserts on a full queue.
TEST_CASE("snapshot replies can't queue more than one disk read") {
  Group group = three_led_by_one();
  group.dropped_by_the_network = cut_off(3);
  group.propose(1, "missed");
  group.snapshot(1, 0);
  group.dropped_by_the_network = is<SnapshotChunk>;
  group.run(2 * kHeartbeatTicks);
  Raft& leader = group.raft(1);
  size_t reads = 0;
  for (int i = 0; i < 100; ++i) {
    const SnapshotReply reply{.index = leader.snapshot_index(), .rejected = i % 2 == 0};
    reads += leader.step(message(3, 1, 1, reply), group.now()).read_chunks.size();
  }
  CHECK(reads == 1);
}

TEST_CASE("random messages trigger no assertion") {
  Group group = three_led_by_one();
  for (uint64_t seed = 1; seed <= skep::test::repeats(300); ++seed) {
    CAPTURE(seed);
    Fuzzer fuzzer(group.raft(1), group.now(), seed);
    for (int i = 0; i < 1000; ++i) fuzzer.step();
    CHECK(fuzzer.raft().commit() <= fuzzer.raft().last_index());
  }
}

}  // namespace skep::raft::hostile_test
