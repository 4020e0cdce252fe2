// Tests what the failure detector adds to the rules of leases: the first lease, and who may grant
// one.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/dispatch/failure_detector.hpp"

#include "tests/unit/manager/managers.hpp"

namespace skep::manager {

// Regression: a node that was still waiting for the old leader's answer was declared down.
TEST_CASE("the first lease covers the search for the leader, however short the heartbeat is",
          "[endurance]") {
  Managers group(2);
  group.add_voter(2);
  REQUIRE(group.submit(1, [](store::Draft& draft) {
    model::Cluster cluster = *draft.cluster();
    cluster.spec.heartbeat_period = std::chrono::milliseconds(50);
    draft.put(std::move(cluster));
    return requests::node_ready(draft, Managers::node_id(1), {}, "192.0.2.1", {});
  }));
  bool expired = false;
  const auto alive = std::make_shared<int>();
  FailureDetector detector(
      group.loop, group.queue(2), [&](model::NodeId) { expired = true; }, alive);
  group.run_until([&] { return group.queue(2).member().raft().leader() == raft::RaftId{1}; });
  detector.stop();  // it follows a leader, so the next election ends no outage
  // Regression: a manager that had just started didn't allow for an outage that it had missed.
  const bool has_just_started = GENERATE(false, true);
  if (!has_just_started)
    CHECK_FALSE(group.reaches([&] { return expired; }, dispatcher::kLeaderlessMax));
  group.run_until([&] {
    RaftMember& first = group.queue(1).member();
    if (first.raft().is_leader() && !first.raft().transferring()) first.transfer(raft::RaftId{2});
    return group.queue(2).leading();
  });
  detector.start();
  CHECK_FALSE(group.reaches([&] { return expired; }, dispatcher::kBeatDeadlineMin));
  CHECK(group.reaches([&] { return expired; }, dispatcher::kRestartLease / 3) != has_just_started);
}

TEST_CASE("after a slow election the former leader gets the usual lease, and the others a long one",
          "[endurance]") {
  Managers group(3);
  for (const uint64_t number : {2, 3}) group.add_voter(number);
  REQUIRE(group.submit(1, [](store::Draft& draft) -> Status {
    SKEP_TRY(requests::node_ready(draft, Managers::node_id(1), {}, "192.0.2.1", {}));
    return requests::node_ready(draft, Managers::node_id(3), {}, "192.0.2.3", {});
  }));
  std::set<model::NodeId> expired;
  const auto alive = std::make_shared<int>();
  FailureDetector detector(
      group.loop, group.queue(2), [&](model::NodeId node) { expired.insert(node); }, alive);
  const auto leader = [&] { return group.queue(2).member().raft().leader(); };
  const auto pass = [&](std::chrono::milliseconds time) {
    CHECK_FALSE(group.reaches([] { return false; }, time));
  };
  group.run_until([&] { return leader() == raft::RaftId{1}; });
  detector.stop();
  pass(dispatcher::kLeaderlessMax);
  group.silent = {1, 3};
  group.run_until([&] { return leader() == raft::RaftId{}; });
  detector.stop();
  pass(dispatcher::kLeaderlessMax);
  group.silent = {1};
  group.run_until([&] {
    if (group.queue(3).leading()) group.queue(3).member().transfer(raft::RaftId{2});
    return group.queue(2).leading();
  });
  detector.start();
  CHECK(group.reaches([&] { return !expired.empty(); }, dispatcher::kRestartLease / 2));
  CHECK(expired == std::set{Managers::node_id(1)});
}

// Regression: a session that changed no row needed no majority, so a deposed leader accepted it.
TEST_CASE("a leader that is cut off accepts no session, although it still thinks that it leads") {
  Managers group(2);
  group.add_voter(2);
  const auto alive = std::make_shared<int>();
  FailureDetector detector(
      group.loop, group.queue(1), [](model::NodeId) {}, alive);
  const auto is_accepted = [&] {
    std::optional<Status> answer;
    const Queue::Request no_change = [](store::Draft&) { return Status{}; };
    asio::co_spawn(group.loop, detector.submit_for(Managers::node_id(2), no_change),
                   [&](const std::exception_ptr&, Status status) { answer = std::move(status); });
    group.run_until([&] { return answer.has_value(); });
    return answer->has_value();
  };
  CHECK(is_accepted());
  group.run_until(
      [&] { return group.node(2)->manager->reachability == model::Reachability::reachable; });
  group.silent = {1};
  REQUIRE(group.queue(1).leading());
  CHECK_FALSE(is_accepted());
}

}  // namespace skep::manager
