// Tests reconciling raft's configuration with the node rows. "Guard" names the code whose removal
// was seen to fail the test.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/consensus/members.hpp"

#include "core/store/state_codec.hpp"
#include "daemon/manager/consensus/snapshot_need.hpp"
#include "tests/unit/manager/managers.hpp"
#include "tests/unit/skip.hpp"

using namespace skep;
using namespace skep::manager;
using model::NodeRole;
using raft::RaftId;

namespace {

// How long to check that nothing happens: several reconciler passes.
constexpr std::chrono::milliseconds kAWhile{1500};

Status want(Managers& managers, uint64_t number, NodeRole role) {
  return managers.submit(1, [number, role](store::Draft& draft) {
    model::Node node = *draft.node(Managers::node_id(number));
    node.spec.role = role;
    draft.put(std::move(node));
    return Status{};
  });
}

// Adds a node as `node promote` leaves it: it has no raft id yet.
void put_promoted(Managers& managers, uint64_t number, model::NodeState state) {
  REQUIRE(managers.submit(1, [=](store::Draft& draft) {
    model::Node node;
    node.id = Managers::node_id(number);
    node.spec.role = NodeRole::manager;
    node.status.state = state;
    draft.put(std::move(node));
    return Status{};
  }));
}

}  // namespace

// Guard: the reachability check in take_in.
TEST_CASE("a node that is unreachable at its address is not added (trap 33)") {
  Managers managers(2);
  managers.answering.erase(2);
  managers.put_manager(2);
  managers.run_until([&] { return managers.probed.contains(2); });
  CHECK_FALSE(managers.reaches([&] { return managers.configuration(1).contains({2}); }, kAWhile));
  CHECK(managers.put_service(1, "still-decides"));
  managers.answering.insert(2);
  managers.run_until([&] { return managers.configuration(1).is_voter({2}); });
}

// The node answers dials but accepts no entries, so making it a voter would lose the quorum.
// Regression: a new group with a short log promoted it at once. Guards: take_in adds it as a
// learner, and first checks its match index with Raft::may_change_to.
TEST_CASE("a node votes only after catching up, and blocks nothing until then (trap 33)") {
  Managers managers(2);
  managers.silent.insert(2);
  managers.put_manager(2);
  managers.run_until([&] { return managers.configuration(1).is_learner({2}); });
  CHECK_FALSE(managers.reaches([&] { return managers.configuration(1).is_voter({2}); }, kAWhile));
  CHECK(managers.put_service(1, "still-decides"));
  managers.silent.clear();
  managers.run_until([&] { return managers.configuration(1).is_voter({2}); });
  managers.run_until([&] { return managers.queue(2).store().service_by_name("still-decides"); });
}

// The role change was committed, but a leader change or restart prevented the membership change.
// Guard: take_out's configuration change.
TEST_CASE("a demoted voter is removed from the group before its row is updated (trap 35)") {
  Managers managers(2);
  managers.add_voter(2);
  REQUIRE(want(managers, 2, NodeRole::worker));
  managers.run_until([&] { return !managers.configuration(1).contains({2}); });
  managers.run_until([&] { return !managers.node(2)->manager; });
  CHECK(managers.node(2)->role == NodeRole::worker);
  CHECK(managers.configuration(1).voters == std::vector<RaftId>{{1}});
}

// Guard: the first loop of step().
TEST_CASE("a member whose node is gone is removed, or it would count forever (trap 35)") {
  Managers managers(2);
  managers.add_voter(2);
  REQUIRE(managers.submit(1, [](store::Draft& draft) {
    draft.erase(Managers::node_id(2));
    return Status{};
  }));
  managers.run_until([&] { return !managers.configuration(1).contains({2}); });
  CHECK(managers.put_service(1, "decides-alone"));
}

// The group was changed but the row wasn't. Raft is authoritative. Guard: the first check in
// take_out.
TEST_CASE("the stale manager row of a demoted non-member is corrected (trap 35)") {
  Managers managers(1);
  managers.put_manager(2, NodeRole::worker);
  managers.run_until([&] { return !managers.node(2)->manager; });
  CHECK(managers.node(2)->role == NodeRole::worker);
  CHECK_FALSE(managers.configuration(1).contains({2}));
}

// There are three guards (take_out's check for other voters, a hand-over without a target,
// raft::check), so removing just one doesn't fail this test.
TEST_CASE("the last voter stays, whatever its row says (trap 35)") {
  Managers managers(1);
  REQUIRE(want(managers, 1, NodeRole::worker));
  CHECK_FALSE(managers.reaches([&] { return !managers.queue(1).leading(); }, kAWhile));
  CHECK(managers.node(1)->manager);
  CHECK(managers.put_service(1, "decides"));
}

// Guard: the hand-over in take_out.
TEST_CASE("a demoted leader hands over, and the next leader removes it (trap 35)") {
  Managers managers(3);
  managers.add_voter(2);
  managers.add_voter(3);
  REQUIRE(want(managers, 1, NodeRole::worker));
  managers.run_until([&] {
    const uint64_t leader = managers.queue(2).leading() ? 2 : 3;
    return managers.queue(leader).leading() && !managers.configuration(leader).contains({1});
  });
  CHECK_FALSE(managers.queue(1).leading());
  CHECK(managers.configuration(2).voters == std::vector<RaftId>{{2}, {3}});
}

// Guard: note_reachability.
TEST_CASE("reachability is recorded in the rows") {
  Managers managers(2);
  managers.add_voter(2);
  const auto says = [&](model::Reachability what) {
    return managers.node(2)->manager && managers.node(2)->manager->reachability == what;
  };
  managers.run_until([&] { return says(model::Reachability::reachable); });
  managers.answering.erase(2);
  managers.run_until([&] { return says(model::Reachability::unreachable); });
}

// An unanswered hand-over lasts an election timeout. Regression: requests in that time were
// proposed and refused in a busy loop, and then failed. Guard: held_back_.
TEST_CASE("requests wait without spinning during a leadership transfer") {
  Managers managers(2);
  managers.add_voter(2);
  managers.run_until([&] { return managers.queue(1).leading(); });
  // The follower stays reachable, so the leader stays, but TimeoutNow is dropped.
  managers.lost = [](const raft::Message& message) {
    return std::holds_alternative<raft::TimeoutNow>(message.body);
  };
  managers.queue(1).member().transfer(RaftId{2});
  REQUIRE(managers.queue(1).member().raft().transferring());
  const auto answer = managers.begin(1, managers.service("patient"));
  size_t events = 0;
  managers.run_until([&] {
    ++events;
    return !managers.queue(1).member().raft().transferring();
  });
  CHECK(events < 1000);
  managers.run_until([&] { return answer->has_value(); });
  CHECK(**answer);
}

// Guards: kSnapshotIntervalBytes in maybe_snapshot, kKeptBytesMax in Log::compact.
TEST_CASE("a few large entries cause a snapshot, and most of them leave memory") {
  constexpr size_t kEntryBytes = 512 << 10;
  constexpr size_t kEntries = kSnapshotIntervalBytes / kEntryBytes;
  Managers managers(1);
  for (size_t i = 0; i < kEntries + 10; ++i) {
    REQUIRE(managers.edit_cluster([&](model::Cluster& cluster) {
      cluster.spec.log_entries_for_slow_followers = 500;
      cluster.spec.labels["large"] = std::string(kEntryBytes, 'x') + std::to_string(i);
    }));
  }
  const raft::Log& log = managers.queue(1).member().raft().log();
  managers.run_until([&] { return log.snapshot_index().value != 0; });
  const uint64_t snapshot = log.snapshot_index().value;
  CHECK(log.reaches_back_to({snapshot - 10}));
  CHECK_FALSE(log.reaches_back_to({snapshot - raft::kKeptBytesMax / kEntryBytes}));
  const std::lock_guard lock(managers.disk(1).mutex);
  CHECK(managers.disk(1).snapshots == 1);
}

// Guard: follower_catching_up in maybe_snapshot, and its bound for the last part.
TEST_CASE("no new snapshot is taken while a follower is receiving the last one, up to a bound") {
  Managers managers(3, 20);
  managers.add_voter(2);
  const auto index = [&] { return managers.queue(1).member().raft().snapshot_index().value; };
  const auto applied = [&] { return managers.queue(1).store().applied_index(); };
  const auto write = [&] { REQUIRE(managers.put_service(1, "s" + std::to_string(applied()))); };
  const uint64_t sent = managers.write_until_snapshot().value;
  // A third manager joins, and all its snapshot chunks are dropped.
  managers.lost = [](const raft::Message& message) {
    return std::holds_alternative<raft::SnapshotChunk>(message.body);
  };
  managers.put_manager(3);
  managers.run_until([&] { return managers.queue(1).member().follower_catching_up(); });
  // If the machine stalls for an election timeout, the third manager counts as unreachable and
  // isn't waited for.
  bool is_there = true;
  while (applied() < sent + 70) {
    write();
    is_there = is_there && managers.queue(1).member().follower_catching_up();
  }
  if (!is_there)
    skep::testing::skip("this machine stood still, so the third manager counted as away");
  CHECK(index() == sent);
  while (applied() < sent + 90) write();
  managers.run_until([&] { return index() > sent; });
  // Once chunks get through, the third manager reaches the same state, from whichever snapshot.
  managers.lost = nullptr;
  managers.run_until([&] { return managers.configuration(1).is_voter(RaftId{3}); });
  managers.run_until([&] { return managers.queue(3).store().applied_index() == applied(); });
  CHECK(store::encode(managers.queue(3).store().dump()) ==
        store::encode(managers.queue(1).store().dump()));
}

// Guard: maybe_lead checks whether a snapshot is still loading. Otherwise it would decide from
// stale rows.
TEST_CASE("a manager elected while loading a snapshot does not lead until it has the rows") {
  Managers managers(2, 20);
  managers.write_until_snapshot();
  managers.disk(2).withholds = true;
  managers.add_voter(2);
  Queue& second = managers.queue(2);
  CHECK(second.member().loading_snapshot());
  managers.queue(1).member().transfer({2});
  managers.run_until([&] { return second.member().raft().leader_is_ready(); });
  CHECK_FALSE(managers.reaches([&] { return second.leading(); }, kAWhile));
  managers.disk(2).withholds = false;
  managers.run_until([&] { return second.leading(); });
  CHECK(second.store().node(Managers::node_id(2)) != nullptr);
}

// Guard: check_raft_sender.
TEST_CASE("raft messages from a demoted manager or an unknown id are refused") {
  Managers managers(3);
  managers.add_voter(2);
  managers.add_voter(3);
  REQUIRE(want(managers, 3, NodeRole::worker));
  const auto accepts = [&](uint64_t to, uint64_t from) {
    RaftMember& member = managers.queue(to).member();
    const raft::Term forged{member.raft().term().value + 100};
    member.receive({member.identity().cluster,
                    member.identity().generation,
                    {100 + from},
                    {from},
                    {to},
                    forged,
                    raft::AppendRequest{{}, {}, {}, {}, 1}});
    return member.raft().term() == forged;
  };
  const raft::Raft& follower = managers.queue(2).member().raft();
  managers.run_until([&] {
    const store::Row<model::Node> row = managers.queue(2).store().node(Managers::node_id(3));
    return row && !row->manager && follower.leader() && managers.queue(1).member().raft().leader();
  });
  CHECK_FALSE(accepts(1, 9));
  CHECK_FALSE(accepts(2, 9));
  CHECK_FALSE(accepts(2, 3));
  managers.silent.insert(2);
  managers.run_until([&] { return !follower.leader(); });
  CHECK_FALSE(accepts(2, 3));
}

TEST_CASE("a lagging manager follows a leader that joined while it was away") {
  Managers managers(4);
  managers.add_voter(2);
  managers.add_voter(3);
  managers.silent.insert(3);
  managers.add_voter(4);
  managers.run_until([&] {
    for (const uint64_t number : {1u, 2u}) {
      RaftMember& member = managers.queue(number).member();
      if (!member.raft().transferring()) member.transfer({4});
    }
    return managers.queue(4).leading();
  });
  REQUIRE_FALSE(managers.configuration(3).contains({4}));
  managers.silent.clear();
  managers.run_until([&] { return managers.configuration(3).is_voter({4}); });
}

// Guard: the wait in promote_learners.
TEST_CASE("nodes promoted together become voters together, and are reachable only then") {
  Managers managers(3, 10'000, std::chrono::hours(1));
  const auto reachable = [&](uint64_t number) {
    return managers.node(number)->manager->reachability == model::Reachability::reachable;
  };
  put_promoted(managers, 3, model::NodeState::ready);
  managers.put_manager(2);
  managers.run_until([&] { return managers.configuration(2).contains({2}); });
  CHECK_FALSE(managers.reaches([&] { return managers.configuration(1).is_voter({2}); }, kAWhile));
  CHECK_FALSE(reachable(2));
  managers.put_manager(3);
  managers.run_until([&] { return reachable(2) || reachable(3); });
  REQUIRE(managers.configuration(1).voters.size() == 3);
  managers.silent.insert(1);
  managers.run_until([&] { return managers.queue(2).leading() || managers.queue(3).leading(); });
}

TEST_CASE("a learner doesn't wait for a node that is down, or if it makes the voter count odd") {
  Managers managers(3, 10'000, std::chrono::hours(1));
  put_promoted(managers, 4, model::NodeState::down);
  managers.add_voter(2);
  put_promoted(managers, 5, model::NodeState::ready);
  managers.add_voter(3);
}

TEST_CASE("a learner waits only a limited time for a node that never joins") {
  Managers managers(2, 10'000, std::chrono::milliseconds(100));
  put_promoted(managers, 3, model::NodeState::ready);
  managers.add_voter(2);
}
