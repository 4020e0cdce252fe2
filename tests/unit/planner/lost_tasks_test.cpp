// Tasks that end because their runtime has lost them, as in a power cut.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/status/status.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::test {

TEST_CASE("power cuts are no crash loop") {
  const bool is_lost = GENERATE(false, true);
  World world(1);
  const model::ServiceId web = world.start("web", 1);
  for (int round = 0; round < 3; ++round) {
    model::TaskStatus status{.state = model::TaskState::failed};
    status.conditions.set({model::ConditionKind::failed, "it has ended", {.lost = is_lost}});
    for (const auto& task : world.tasks(web)) {
      if (!task->ended()) world.report_status(*task, status);
    }
    world.pass(std::chrono::seconds(5));
    world.agents_obey();
  }
  const auto problems = status::assess(world.store(), {world.now(), world.node(0)}).problems;
  CHECK(std::ranges::count(problems, "web keeps failing", &status::Problem::what) ==
        (is_lost ? 0 : 1));
}

}  // namespace skep::test
