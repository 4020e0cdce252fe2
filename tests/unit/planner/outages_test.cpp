// Tests where tasks go when nodes return from an outage. Regression: the first node got them all.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "tests/unit/planner/world.hpp"

namespace skep::test {
namespace {

using namespace std::chrono_literals;

// Three nodes, each with two replicas of `web`.
struct OutageWorld : World {
  using Counts = std::map<size_t, size_t>;

  OutageWorld() : World(3) {
    for (size_t i = 0; i < 3; ++i)
      edit(node(i), [](model::Node& row) { row.description.boot_id = 1; });
    pass(1h);
  }
  // Marks the nodes from `first` on as down, in one decision.
  void lose_from(size_t first, model::WallTime away_until = {}) {
    ask([&](store::Draft& draft) {
      for (size_t i = first; i < 3; ++i) requests::node_silent(draft, node(i), now(), away_until);
    });
  }
  // The node comes back without its containers.
  void boot(size_t index) {
    regain(index);
    edit(node(index),
         [&](model::Node& row) { row.description.boot_id = static_cast<uint64_t>(now().unix_ns); });
    for (const auto& task : tasks(web)) {
      if (task->node == node(index) && task->status.state == model::TaskState::running)
        report(*task, model::TaskState::failed);
    }
  }

  model::ServiceId web = start("web", 6);
};

TEST_CASE_METHOD(OutageWorld, "each node that returns gives the others two minutes to follow") {
  const bool is_wide = GENERATE(false, true);
  lose_from(0, is_wide ? now() + 5min : model::WallTime());
  pass(1h);
  pass(1s);
  regain(0);
  pass(110s);
  CHECK(spread(web) == Counts{{0, 2}});
  regain(1);
  pass(110s);
  CHECK(spread(web) == Counts{{0, 2}, {1, 2}});
  lose(1);
  regain(1);  // a second return doesn't extend the wait
  pass(10s);
  CHECK(spread(web) == Counts{{0, 3}, {1, 3}});
}

TEST_CASE_METHOD(OutageWorld, "after a power cut that no leader saw, each node gets its share") {
  forget_and_replan();
  boot(0);
  settle();
  const bool leader_changes_again = GENERATE(false, true);
  if (leader_changes_again) forget_and_replan();
  lose_from(1);
  settle();
  CHECK(spread(web) == Counts{{0, 2}});
  CHECK(running(web) == 2);
  forget_and_replan();
  boot(1);
  settle();
  CHECK(spread(web) == Counts{{0, 2}, {1, 2}});
  boot(2);
  CHECK(spread(web) == Counts{{0, 2}, {1, 2}, {2, 2}});
}

TEST_CASE_METHOD(OutageWorld, "the first node back takes a service's only replica at once") {
  const model::ServiceId single = start("single", 1);
  REQUIRE(spread(single) == Counts{{0, 1}});
  lose_from(0);
  pass(1min);
  regain(2);
  CHECK(spread(single) == Counts{{2, 1}});
  REQUIRE(set_availability(0, model::NodeAvailability::drain));
  CHECK(spread(web) == Counts{{2, 4}});
}

TEST_CASE_METHOD(OutageWorld, "a failure that is no outage of all nodes is healed at once") {
  SECTION("under a new leader") {
    forget_and_replan();
  }
  SECTION("under a new leader, minutes after the others have booted") {
    boot(0);
    boot(1);
    pass(2min);
    forget_and_replan();
  }
  SECTION("beside a node that has just booted") {
    boot(1);
  }
  SECTION("after the other nodes have failed in turn") {
    for (size_t i = 0; i < 2; ++i) {
      lose(i);
      regain(i);
    }
  }
  pass(5s);
  lose(2);
  CHECK(spread(web) == Counts{{0, 3}, {1, 3}});
}

}  // namespace
}  // namespace skep::test
