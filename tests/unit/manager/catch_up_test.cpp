// Tests managers that are far behind or late, and how often a large state is saved.
// SPDX-License-Identifier: Apache-2.0
#include <thread>

#include "daemon/manager/consensus/snapshot_need.hpp"
#include "tests/unit/manager/managers.hpp"
#include "tests/unit/skip.hpp"

namespace skep::manager {
namespace {

void write_large_entries(Managers& managers, int count) {
  for (int i = 0; i < count; ++i) {
    REQUIRE(managers.edit_cluster([i](model::Cluster& cluster) {
      cluster.spec.labels["large"] = std::string(300'000, 'x') + std::to_string(i);
    }));
  }
}

void await_second_voter(Managers& managers) {
  managers.run_until([&] {
    return managers.configuration(2).is_voter({2}) && !managers.configuration(2).is_joint();
  });
}

TEST_CASE("snapshots cost each write the same in a cluster ten times as large") {
  const uint64_t entry_bytes = GENERATE(300, 300'000);
  const auto writes_between = [&](uint64_t tasks) {
    uint64_t count = 0;
    while (snapshot_need({count, count * entry_bytes}, 10'000, tasks) == SnapshotNeed::none)
      ++count;
    return count;
  };
  CHECK(writes_between(6'000'000) == 10 * writes_between(600'000));
  CHECK(writes_between(100'000) == writes_between(0));
}

TEST_CASE("a backlog is applied in batches, and its manager leads only afterwards") {
  Managers managers(2, 50);
  managers.write_until_snapshot();
  managers.disk(2).withholds = true;
  managers.put_manager(2);
  await_second_voter(managers);
  const uint64_t first = managers.queue(1).store().applied_index();
  write_large_entries(managers, 10);
  Queue& second = managers.queue(2);
  managers.queue(1).member().transfer({2});
  managers.run_until([&] { return second.member().raft().leader_is_ready(); });
  managers.disk(2).withholds = false;
  std::set<uint64_t> seen;  // between two handlers
  managers.run_until([&] {
    if (second.store().applied_index() > first) seen.insert(second.store().applied_index());
    return second.leading();
  });
  CHECK(seen.size() >= 10);
  CHECK(second.store().cluster()->spec.labels.at("large").ends_with("9"));
}

// Regression: the next snapshot waited for the transfer only, and so made another one necessary.
TEST_CASE("a learner that lacks many bytes after its snapshot gets them before it votes") {
  Managers managers(2, 50);
  const raft::Index snapshot = managers.write_until_snapshot();
  write_large_entries(managers, 30);
  managers.lost = [](const raft::Message& message) {
    const auto* append = std::get_if<raft::AppendRequest>(&message.body);
    return append != nullptr && !append->entries.empty();
  };
  managers.put_manager(2);
  RaftMember& leader = managers.queue(1).member();
  managers.run_until([&] { return leader.progress().back().match == snapshot; });
  write_large_entries(managers, 30);
  CHECK(leader.raft().snapshot_index() == snapshot);
  CHECK(managers.configuration(1).is_learner({2}));
  managers.lost = nullptr;
  await_second_voter(managers);
  managers.run_until([&] { return leader.raft().snapshot_index() > snapshot; });
}

TEST_CASE("a loop that was late by an election timeout causes no election") {
  Managers managers(2);
  managers.put_manager(2);
  await_second_voter(managers);
  REQUIRE(managers.put_service(1, "before"));
  managers.loop.poll();
  const raft::Term term = managers.queue(1).member().raft().term();
  const auto began = std::chrono::steady_clock::now();
  const auto stall_ends = began + kTick * (raft::kElectionTicksMin + 1);
  while (std::chrono::steady_clock::now() < stall_ends) std::this_thread::yield();
  managers.loop.poll();
  if (std::chrono::steady_clock::now() - began > kTick * (raft::kElectionTicksMax - 2)) {
    skep::testing::skip("this machine made the stall too long");
  }
  CHECK(managers.put_service(1, "after"));
  CHECK(managers.queue(1).member().raft().term() == term);
}

}  // namespace
}  // namespace skep::manager
