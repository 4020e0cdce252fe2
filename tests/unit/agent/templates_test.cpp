// Tests that a node expands a task's templates before it makes anything.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "tests/unit/agent/volumes_world.hpp"

namespace skep::agent::test {
namespace {

TEST_CASE("each task uses the volume that its template names, also after a restart") {
  StartedWorld world;
  const std::vector<model::Mount> mounts = {
      volume_at("{{.Node.Hostname}}-{{.Task.Slot}}", "/data")};
  const AssignedTask one = with_mounts(World::task(1), mounts);
  const AssignedTask two = with_mounts(World::task(2), mounts);
  world.bring_up({one, two});
  world.restart_agent();
  CHECK_FALSE(remove(world, "node-1-1"));
  world.assign({two});
  CHECK(world.until([&] { return holds_nothing(world, "node-1-1"); }));
  CHECK(volumes(world).list().size() == 2);
  CHECK(std::ranges::count(volumes(world).find("node-1-2").value().holders, World::id(two)) == 1);
}

TEST_CASE("a template that fails only for this task rejects it, and nothing is made") {
  StartedWorld world;
  const AssignedTask task = world.with_state(
      model::TaskState::rejected,
      with_mounts(World::task(2), {volume_at("good", "/a"),
                                   volume_at(R"(data{{if eq .Task.Slot "2"}}/{{end}})", "/b")}));
  CHECK_THAT(world.last(task).error, Catch::Contains("\"data/\" includes invalid characters"));
  CHECK(volumes(world).list().empty());
  CHECK(world.runtime.containers.empty());
}

}  // namespace
}  // namespace skep::agent::test
