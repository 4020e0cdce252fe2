// Tests the final holders of volumes when tasks change while a driver dies or hangs.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "daemon/agent/agent_db.hpp"
#include "tests/unit/agent/volumes_world.hpp"

namespace skep::agent::test {
namespace {

int64_t unpublish_count(const World& world) {
  return std::count_if(world.local.calls.begin(), world.local.calls.end(),
                       [](const std::string& call) { return call.starts_with("unpublish"); });
}

// Deletes the tasks' rows and containers, but keeps their volumes' rows.
void lose_tasks(World& world, const std::vector<AssignedTask>& tasks) {
  world.stop_agent();
  const Result<std::unique_ptr<AgentDb>> db = AgentDb::open(world.folder + "/data/agent.db");
  REQUIRE(db);
  for (const AssignedTask& task : tasks) REQUIRE((*db)->remove(task.task.id));
  world.runtime.containers.clear();
}

// Each task has its own volume, of1 or of2. Sweeps run frequently.
std::vector<AssignedTask> two_running_tasks(World& world) {
  world.sweep_period = std::chrono::milliseconds(30);
  world.start_agent();
  const std::vector<AssignedTask> tasks = {
      with_mounts(World::task(1), {volume_at("of1", "/data")}),
      with_mounts(World::task(2), {volume_at("of2", "/data")})};
  world.bring_up(tasks);
  return tasks;
}

TEST_CASE("a task that comes back while others are swept keeps its volume") {
  World world;
  const std::vector<AssignedTask> tasks = two_running_tasks(world);
  lose_tasks(world, tasks);
  world.reports.clear();
  world.local.calls.clear();
  world.start_agent();
  REQUIRE(world.until([&] { return world.local.named.has_value(); }));
  world.local.hangs_before.insert("unpublish");
  world.assign({});
  REQUIRE(world.until([&] { return unpublish_count(world) == 1; }));
  const bool first = world.local.calls.back().starts_with("unpublish of1");
  const AssignedTask& back = tasks[first ? 1 : 0];
  const std::string swept = first ? "of1" : "of2";
  const std::string kept = first ? "of2" : "of1";
  world.bring_up({back});
  world.local.hangs_before.clear();
  world.local.go_on();
  REQUIRE(world.until([&] { return volumes(world).find(swept)->holders.empty(); }));
  world.runtime.containers["orphan"];
  REQUIRE(world.until([&] { return world.runtime.containers.size() == 1; }));  // swept once more
  CHECK(world.local.volumes.at(kept).holders == std::set<std::string>{World::id(back)});
  CHECK(remove(world, kept).error().kind == ErrorKind::conflict);
}

TEST_CASE("a busy volume does not block the sweep of others, and is swept later") {
  World world;
  const std::vector<AssignedTask> tasks = two_running_tasks(world);
  const auto containers = world.runtime.containers;
  lose_tasks(world, tasks);
  // Their volumes aren't swept while their containers can't be removed.
  world.runtime.containers = containers;
  world.runtime.busy = {{"restore_done", 1'000'000}, {"remove", 1'000'000}};
  world.local.calls.clear();
  world.start_agent();
  world.local.hangs_before.insert("publish");
  const AssignedTask third = with_mounts(World::task(3), {volume_at("of1", "/data")});
  world.assign({third});
  REQUIRE(world.until([&] {
    return !world.local.calls.empty() && world.local.calls.back().starts_with("publish of1");
  }));
  world.runtime.busy["remove"] = 0;
  CHECK(world.until([&] { return holds_nothing(world, "of2"); }));
  CHECK(unpublish_count(world) == 1);
  world.local.hangs_before.clear();
  world.local.go_on();
  const std::set<std::string> only{World::id(third)};
  CHECK(world.until([&] { return world.local.volumes.at("of1").holders == only; }));
  CHECK(world.until([&] { return volumes(world).find("of1")->holders == only; }));
}

TEST_CASE(
    "a task unassigned during a runtime crash uses its volume until its container is removed") {
  StartedWorld world;
  world.runtime.lost.insert("create");
  const AssignedTask task =
      with_mounts(World::task(1), {volume_at("data", "/data"), volume_at("", "/own")});
  world.assign({task});
  REQUIRE(world.shows(task, "create: its process died"));
  REQUIRE(world.runtime.containers.contains(World::id(task)));
  world.runtime.lost = {"create", "remove"};
  world.local.hangs_before.insert("unpublish");
  world.assign({});
  // The removal succeeded, but nothing is released until that is confirmed.
  REQUIRE(world.until([&] { return world.runtime.containers.empty(); }));
  CHECK(unpublish_count(world) == 0);
  CHECK(volumes(world).find("data")->holders == std::set<std::string>{World::id(task)});
  world.runtime.lost.clear();
  REQUIRE(world.until([&] { return unpublish_count(world) == 1; }));
  world.local.hangs_before.clear();
  world.local.go_on();
  REQUIRE(world.until([&] { return world.agent->reports().empty(); }));
  CHECK(world.local.volumes.size() == 1);
  CHECK(world.local.volumes.at("data").holders.empty());
}

TEST_CASE("a task unassigned during a volume driver crash leaves no volume user") {
  StartedWorld world;
  world.local.lost["publish"] = Error{ErrorKind::plugin_lost, "its process died"};
  const AssignedTask task =
      with_mounts(World::task(1), {volume_at("data", "/data"), volume_at("", "/own")});
  world.assign({task});
  REQUIRE(world.until([&] { return world.last(task).error().ends_with("its process died"); }));
  world.local.refusals["unpublish"] = Error{ErrorKind::plugin_lost, "it died again"};
  world.assign({});
  REQUIRE(world.until([&] { return unpublish_count(world) > 0; }));
  world.local.die();  // restored with the departing holder
  CHECK(world.local.volumes.at("data").holders == std::set<std::string>{World::id(task)});
  world.local.refusals.clear();
  world.local.lost.clear();
  REQUIRE(world.until([&] { return world.agent->reports().empty(); }));
  CHECK(world.local.volumes.size() == 1);
  CHECK(world.local.volumes.at("data").holders.empty());
  CHECK(remove(world, "data"));
}

}  // namespace
}  // namespace skep::agent::test
