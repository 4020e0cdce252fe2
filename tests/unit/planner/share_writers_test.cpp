// A share's only writer that was told to stop, and whose node falls silent before it says that it has.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "tests/unit/planner/world.hpp"

namespace skep::test {
namespace {

using namespace std::chrono_literals;

TEST_CASE("the successor of a share's only writer waits until that is known to have stopped") {
  World world(2);
  model::ServiceSpec spec = World::spec("app", 1);
  spec.task.container.mounts = {{model::MountType::volume, "share", "/share"}};
  spec.task.container.mounts[0].volume.emplace().driver = {
      "local", {{"type", "nfs"}, {"o", "addr=10.0.0.9"}, {"device", ":/share"}}};
  const model::ServiceId app = world.start(spec);
  const model::Task old = *world.tasks(app).at(0);
  const size_t home = world.index_of(old.node);
  const auto may_start = [&] {
    return std::ranges::any_of(world.tasks(app), [&](const auto& task) {
      return task->id != old.id && task->desired == model::TaskState::running;
    });
  };
  REQUIRE(world.set_availability(home, model::NodeAvailability::drain));
  world.pass(1h);
  CHECK_FALSE(may_start());
  world.lose(home);
  world.pass(1h);
  CHECK_FALSE(may_start());

  SECTION("its node says so") {
    world.regain(home);
    world.report(old, model::TaskState::shutdown);
  }
  SECTION("a person drains its node while that is down") {
    REQUIRE(world.set_availability(home, model::NodeAvailability::active));
    REQUIRE(world.set_availability(home, model::NodeAvailability::drain));
  }
  SECTION("a person waives it") {
    spec.labels["skep.volume-overlap"] = "allow";
    REQUIRE(world.update(app, spec));
  }
  world.pass(5s);
  CHECK(may_start());
}

}  // namespace
}  // namespace skep::test
