// Tests that a node expands a task's templates before it makes anything.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "tests/unit/agent/volumes_world.hpp"
#include "tests/unit/skip.hpp"

namespace skep::agent::test {
namespace {

TEST_CASE("each task holds the volume that its template names, also after a restart") {
  skep::testing::need_root();
  World world;
  world.start_agent();
  const std::vector<model::Mount> mounts = {
      volume_at("{{.Node.Hostname}}-{{.Task.Slot}}", "/data")};
  const AssignedTask one = with_mounts(World::task(1), mounts);
  const AssignedTask two = with_mounts(World::task(2), mounts);
  world.assign({one, two});
  REQUIRE(world.is(one, model::TaskState::running));
  REQUIRE(world.is(two, model::TaskState::running));
  world.stop_agent();
  world.start_agent();
  CHECK_FALSE(remove(world, "node-1-1"));
  world.assign({two});
  CHECK(world.until([&] { return holds_nothing(world, "node-1-1"); }));
  CHECK(volumes(world).list().size() == 2);
  CHECK(std::ranges::count(volumes(world).find("node-1-2").value().holders, World::id(two)) == 1);
}

TEST_CASE("a template that fails only for this task rejects it, and nothing is made") {
  skep::testing::need_root();
  World world;
  world.start_agent();
  const AssignedTask task = with_mounts(
      World::task(2),
      {volume_at("good", "/a"), volume_at(R"(data{{if eq .Task.Slot "2"}}/{{end}})", "/b")});
  world.assign({task});
  REQUIRE(world.is(task, model::TaskState::rejected));
  CHECK_THAT(world.last(task).error, Catch::Contains("\"data/\" includes invalid characters"));
  CHECK(volumes(world).list().empty());
  CHECK(world.runtime.containers.empty());
}

}  // namespace
}  // namespace skep::agent::test
