// Tests bind mounts of user-specified folders, including unresponsive ones.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <filesystem>

#include "tests/unit/agent/silent_folder.hpp"
#include "tests/unit/agent/volumes_world.hpp"

namespace skep::agent::test {
namespace {

namespace fs = std::filesystem;

model::Mount bind_of(const std::string& source) {
  model::Mount bind;
  bind.type = model::MountType::bind;
  bind.source = source;
  bind.target = "/there";
  return bind;
}

// Whether stop() completed.
bool stops(World& world) {
  bool stopped = false;
  boost::asio::co_spawn(world.loop, world.agent->stop(),
                        [&stopped](const std::exception_ptr&) { stopped = true; });
  return world.until([&stopped] { return stopped; });
}

TEST_CASE("a bind on an unresponsive server blocks only its own task", "[endurance]") {
  World world;
  fs::create_directories(world.folder + "/silent/data");
  SilentFolder silent(world.folder + "/silent");
  world.start_agent();
  const AssignedTask other = World::task(1);
  const std::string source = world.folder + "/silent/data";
  const AssignedTask task = with_mounts(World::task(2), {bind_of(source)});
  world.assign({other, task});
  REQUIRE(world.is(other, TaskState::running));
  REQUIRE(world.until([&] { return silent.take() > 0; }));
  CHECK(create(world, {"data"}));
  world.assign({task});
  REQUIRE(world.until([&] { return world.agent->reports().size() == 1; }));
  REQUIRE(world.shows(task, "bind source path " + source + ": its file system does not answer"));
  CHECK(world.last(task).state == TaskState::preparing);
  SECTION("it continues when the folder is available") {
    silent.end();
    CHECK(world.is(task, TaskState::running));
  }
  SECTION("it can be unassigned") {
    CHECK(world.unassign_all());
  }
  SECTION("the agent stops during a path check") {
    REQUIRE(stops(world));
    world.agent.reset();
    silent.end();
    world.start_agent();
    CHECK(world.is(task, TaskState::running));
  }
}

TEST_CASE("a task reports whether its writable binds are only files") {
  StartedWorld world;
  const model::Mount file = bind_of("/dev/null");
  model::Mount folder = bind_of(world.folder);
  folder.target = "/folder";
  model::Mount read_only_folder = folder;
  read_only_folder.read_only = true;
  const std::vector<AssignedTask> tasks = {with_mounts(World::task(1), {file, read_only_folder}),
                                           with_mounts(World::task(2), {folder, file}),
                                           World::task(3)};
  world.bring_up(tasks);
  CHECK(world.last(tasks[0]).binds_files_only);
  CHECK_FALSE(world.last(tasks[1]).binds_files_only);
  CHECK_FALSE(world.last(tasks[2]).binds_files_only);
}

TEST_CASE("a nested mount comes after its parent, however the path is written") {
  StartedWorld world;
  model::Mount hosts = bind_of(world.folder);
  hosts.target = "/etc/./hosts/";
  const AssignedTask task = world.with_state(
      TaskState::running,
      with_mounts(World::task(1), {hosts, volume_at("sub", "/a/sub"), volume_at("whole", "/z/../a"),
                                   volume_at("config", "/etc")}));
  std::vector<std::string> places;
  for (const auto& mount : world.runtime.containers.at(World::id(task)).request.mounts) {
    places.push_back(mount.target + (mount.volume.empty() ? "" : " of " + mount.volume));
    if (mount.source == world.folder) places.back() += " of the user";
  }
  // A volume at /etc hides none of the three files, but a user's mount of one of them hides ours.
  CHECK(places == std::vector<std::string>{"/a of whole", "/a/sub of sub", "/etc of config",
                                           "/etc/hostname", "/etc/hosts", "/etc/hosts of the user",
                                           "/etc/resolv.conf"});
}

}  // namespace
}  // namespace skep::agent::test
