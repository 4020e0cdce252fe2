// Tests a task's lifecycle and its failures.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <filesystem>

#include "tests/unit/agent/world.hpp"

namespace skep::agent::test {
namespace {

TEST_CASE("a task runs, and its states are reported in order") {
  StartedWorld world;
  const AssignedTask task = world.with_state(TaskState::running, World::task(1));
  CHECK(world.last(task).container->container_id == World::id(task));
  CHECK(world.last(task).container->pid == 4711);
  CHECK(world.has_namespace(task));
  const auto found = world.agent->resources().containers.find("web.1." + task.task.id.str());
  REQUIRE(found);
  CHECK((*found)->networks.at(0).address == "172.20.0.2");
  CHECK((*found)->labels.at("com.docker.swarm.task.id") == task.task.id.str());
  TaskState before = TaskState::fresh;
  for (const TaskReport& report : world.reports) {
    CHECK(report.status.state >= before);
    before = report.status.state;
  }
}

TEST_CASE("a missing image is pulled, and the task is rejected if no registry has it") {
  StartedWorld world;
  world.runtime.registry.insert("docker.io/library/busybox:1");
  const AssignedTask good = World::task(1, "busybox:1");
  const AssignedTask bad = World::task(2, "busybox:none");
  const AssignedTask wrong = World::task(3, "Not:A:Name");
  world.assign({good, bad, wrong});
  CHECK(world.is(good, TaskState::running));
  CHECK(world.is(bad, TaskState::rejected));
  CHECK(world.last(bad).error() == "No such image: busybox:none");
  CHECK(world.is(wrong, TaskState::rejected));
  CHECK(world.until([&] { return !world.has_namespace(bad); }));
}

TEST_CASE("an unavailable registry is reported and retried") {
  StartedWorld world;
  world.runtime.registry.insert("docker.io/library/busybox:1");
  world.runtime.registry_away = true;
  const AssignedTask task = World::task(1, "busybox:1");
  world.assign({task});
  REQUIRE(world.shows(task, "registry.test does not answer"));
  CHECK(world.last(task).state == TaskState::preparing);
  world.runtime.registry_away = false;
  CHECK(world.is(task, TaskState::running));
  CHECK(world.last(task).error().empty());
}

TEST_CASE("the exit code decides whether a task is complete or failed") {
  StartedWorld world;
  const AssignedTask good = World::task(1);
  const AssignedTask bad = World::task(2);
  world.bring_up({good, bad});
  world.runtime.end(World::id(good), 0);
  world.runtime.end(World::id(bad), 3);
  CHECK(world.is(good, TaskState::complete));
  CHECK(world.is(bad, TaskState::failed));
  CHECK(world.last(bad).error() == "task: non-zero exit (3)");
  CHECK(world.last(bad).container->exit_code == 3);
  // The container is kept for its logs. Its network is released.
  CHECK(world.until([&] { return !world.has_namespace(bad) && world.network.endpoints.empty(); }));
  CHECK(world.runtime.containers.contains(World::id(bad)));
}

TEST_CASE("a command that can't be started fails the task with the reason") {
  StartedWorld world;
  world.runtime.start_error = "exec: \"nope\": not found";
  const AssignedTask task = world.with_state(TaskState::failed, World::task(1));
  CHECK(world.last(task).error() == "starting container failed: exec: \"nope\": not found");
}

TEST_CASE("a task blocked at READY starts when its desired state advances, which never goes back") {
  StartedWorld world;
  AssignedTask task = World::task(1);
  world.advance(task, TaskState::ready);
  CHECK(world.runtime.starts == 0);
  world.advance(task, TaskState::running);
  world.advance(task, TaskState::shutdown);
  CHECK(world.runtime.stop_grace_ms == 10'000);
  CHECK(world.last(task).container->exit_code == 143);
}

TEST_CASE("the stop signal and grace period come from the spec") {
  StartedWorld world;
  AssignedTask task = World::task(1);
  edit_spec(task).container.stop_signal = "SIGUSR1";
  edit_spec(task).container.stop_grace_period = std::chrono::milliseconds(1500);
  world.bring_up({task});
  world.advance(task, TaskState::shutdown);
  CHECK(world.runtime.stop_signal == "SIGUSR1");
  CHECK(world.runtime.stop_grace_ms == 1500);
}

// Regression: the task ran forever and blocked everything that waited for it.
TEST_CASE("a task is stopped even if the runtime doesn't know its stop signal") {
  StartedWorld world;
  AssignedTask task = World::task(1);
  edit_spec(task).container.stop_signal = "NONSENSE";
  world.bring_up({task});
  world.advance(task, TaskState::shutdown);
  CHECK(world.runtime.stop_signal == "SIGTERM");
}

TEST_CASE("a task to be removed is reported as shut down, and leaves nothing") {
  StartedWorld world;
  AssignedTask task = world.with_state(TaskState::running, World::task(1));
  task.task.desired = TaskState::remove;
  world.bring_up({task}, TaskState::shutdown);
  REQUIRE(world.until([&] { return world.runtime.containers.empty(); }));
  CHECK(world.until([&] { return world.agent->resources().containers.list().empty(); }));
}

TEST_CASE("an unassigned task leaves nothing on the node") {
  StartedWorld world;
  const AssignedTask task = world.with_state(TaskState::running, World::task(1));
  REQUIRE(world.unassign_all());
  CHECK(world.runtime.containers.empty());
  CHECK(world.network.endpoints.empty());
  CHECK_FALSE(world.has_namespace(task));
  CHECK_FALSE(std::filesystem::exists(world.folder + "/data/containers/" + World::id(task)));
  CHECK(world.events.back().action == "destroy");
}

TEST_CASE("an unavailable runtime delays new tasks and leaves running ones alone") {
  StartedWorld world;
  const AssignedTask old = world.with_state(TaskState::running, World::task(1));
  world.runtime.set_away(true);
  const AssignedTask fresh = World::task(2);
  world.assign({old, fresh});
  REQUIRE(world.shows(fresh, "runtime containerd is not reachable: no answer"));
  CHECK(world.last(fresh).state == TaskState::preparing);
  CHECK(world.last(old).state == TaskState::running);
  world.runtime.end(World::id(old), 5);  // meanwhile, unseen
  world.runtime.fills = true;  // the outage is no longer reported, although the create takes long
  world.runtime.set_away(false);
  CHECK(world.until([&] { return world.last(fresh).error().empty(); }));
  CHECK(world.last(fresh).state == TaskState::preparing);
  world.runtime.fills = false;
  world.runtime.changed.notify();
  CHECK(world.is(fresh, TaskState::running));
  CHECK(world.is(old, TaskState::failed));
  CHECK(world.last(old).error() == "task: non-zero exit (5)");
}

TEST_CASE("a busy driver is retried at each step of a task's lifecycle") {
  StartedWorld world;
  const AssignedTask task = World::task(1);
  world.runtime.busy = {{"create", 2}, {"start", 2}, {"stop", 2}, {"remove", 2}};
  world.network.busy_joins = 3;  // the concurrent container create is reported first
  world.bring_up({task});
  std::set<std::string> told;
  for (const TaskReport& report : world.reports) told.insert(report.status.error());
  CHECK(told.contains("create has to wait"));
  CHECK(told.contains("join has to wait"));
  CHECK(told.contains("start has to wait"));
  CHECK(world.last(task).error().empty());
  REQUIRE(world.unassign_all());
  CHECK(world.runtime.containers.empty());
  for (const auto& [operation, left] : world.runtime.busy) CHECK(left == 0);
}

TEST_CASE("a container that vanished fails its task") {
  StartedWorld world;
  const AssignedTask task = world.with_state(TaskState::running, World::task(1));
  world.runtime.containers.clear();
  world.runtime.changed.notify();
  CHECK(world.is(task, TaskState::failed));
  CHECK(world.last(task).error() == "container disappeared");
}

}  // namespace
}  // namespace skep::agent::test
