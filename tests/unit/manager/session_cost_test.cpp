// Tests that opening a session never walks all nodes. After an election, all nodes open a session
// at once.
// SPDX-License-Identifier: Apache-2.0
#include "core/dispatcher/leases.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/manager/consensus/raft_senders.hpp"
#include "daemon/manager/dispatch/session_items.hpp"
#include "tests/unit/manager/managers.hpp"

namespace skep::manager {

namespace {

constexpr uint64_t kManyNodes = 5'000;
// A walk over kManyNodes costs several times more than this.
constexpr int64_t kSlowdownMax = 10;

// The minimum of many short runs hardly depends on the machine's load.
int64_t fastest_run_ns(const std::function<void()>& step) {
  auto fastest = std::chrono::nanoseconds::max();
  for (int run = 0; run < 50; ++run) {
    const auto start = base::mono_now();
    for (int i = 0; i < 10; ++i) step();
    fastest = std::min(fastest, base::mono_now() - start);
  }
  return fastest.count();
}

void add_many_nodes(Managers& group) {
  REQUIRE(group.submit(1, [](store::Draft& draft) {
    for (uint64_t n = 2; n <= kManyNodes; ++n) draft.put(model::Node{.id = Managers::node_id(n)});
    return Status{};
  }));
}

}  // namespace

// One request holds thousands of messages, so a demoted manager could stall the leader.
TEST_CASE("refusing a raft message doesn't slow down with the number of nodes") {
  Managers group(1);
  Queue& queue = group.queue(1);
  const auto refuse = [&] {
    REQUIRE_FALSE(check_raft_sender({9}, queue.member().raft(), queue.store()));
  };
  const int64_t with_one = fastest_run_ns(refuse);
  add_many_nodes(group);
  CHECK(fastest_run_ns(refuse) < kSlowdownMax * with_one);
}

TEST_CASE("listing the managers for a session doesn't slow down with the number of nodes") {
  Managers group(1);
  Roster roster(group.queue(1), Managers::node_id(1));
  roster.refresh();
  const SessionItems items(group.queue(1), roster, LocalNode{});
  const auto list = [&] { items.redirect(Managers::node_id(2)); };
  const int64_t with_one = fastest_run_ns(list);
  add_many_nodes(group);
  roster.refresh();
  CHECK(fastest_run_ns(list) < kSlowdownMax * with_one);
}

TEST_CASE("finding the next lease to expire doesn't slow down with the number of nodes") {
  dispatcher::Leases leases;
  leases.renew(Managers::node_id(1), {});
  const auto find = [&] { REQUIRE(leases.next_check()); };
  const int64_t with_one = fastest_run_ns(find);
  for (uint64_t n = 2; n <= kManyNodes; ++n) leases.renew(Managers::node_id(n), {});
  CHECK(fastest_run_ns(find) < kSlowdownMax * with_one);
}

}  // namespace skep::manager
