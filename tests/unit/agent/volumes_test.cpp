// Tests creating, using, releasing and removing a node's volumes, and driver failures.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <catch2/catch.hpp>
#include <filesystem>

#include "core/rules/mounts.hpp"
#include "tests/unit/agent/volumes_world.hpp"

namespace skep::agent::test {
namespace {

TEST_CASE("a volume is created, reported, requested again, and removed with its data") {
  StartedWorld world;
  const Result<Volume> made = create(world, {"data", "", {{"k", "v"}}, {{"l", "m"}}});
  REQUIRE(made);
  CHECK(made->driver == "local");
  CHECK(made->path == "/volumes/local/data");
  CHECK(made->scope == "local");
  CHECK(made->labels.at("l") == "m");
  CHECK(world.local.volumes.at("data").options.at("k") == "v");
  for (const char* driver : {"", "local", "volume-local"}) {
    const Result<Volume> again = create(world, {"data", driver});
    REQUIRE(again);
    CHECK(again->options.at("k") == "v");  // Docker doesn't compare options either
  }
  CHECK(count(world.local.calls, "create data") == 1);
  REQUIRE(volumes(world).list().size() == 1);
  CHECK(volumes(world).find("data")->created_at == made->created_at);
  world.local.volumes.at("data").data = "12345";
  CHECK(world.run(volumes(world).usage("data")).value() == 5);
  REQUIRE(remove(world, "data"));
  CHECK(world.local.volumes.empty());
  CHECK(volumes(world).list().empty());
  REQUIRE(world.events.size() == 2);
  CHECK(world.events[0].type + " " + world.events[0].action + " " + world.events[0].id ==
        "volume create data");
  CHECK(world.events[1].action == "destroy");
  CHECK(world.events[1].attributes.at("driver") == "local");
}

TEST_CASE("an anonymous volume gets a name and Docker's label") {
  StartedWorld world;
  const Result<Volume> made = create(world, {});
  REQUIRE(made);
  CHECK(made->name.size() == 64);
  CHECK(made->labels.contains(kAnonymousVolumeLabel));
}

TEST_CASE("an invalid create is rejected with Docker's message and leaves nothing") {
  StartedWorld world;
  CHECK(create(world, {"data", "ceph"}).error().message ==
        "create data: error looking up volume plugin ceph: plugin \"ceph\" not found; this node "
        "has: local, vendor-nfs");
  CHECK(create(world, {"data", "ceph"}).error().kind == ErrorKind::not_found);
  CHECK(create(world, {"a"}).error().message ==
        "create a: volume name is too short, names should be at least two alphanumeric characters");
  const Result<Volume> typo = create(world, {"data", "", {{"typo", "1"}}, {}});
  CHECK(typo.error().kind == ErrorKind::invalid);
  CHECK(typo.error().message == "create data: driver local: unknown option \"typo\"");
  CHECK(volumes(world).list().empty());
  REQUIRE(create(world, {"data", "nfs"}));
  CHECK(volumes(world).find("data")->driver == "vendor-nfs");
  CHECK(create(world, {"data", "vendor-nfs"}));
  const Result<Volume> taken = create(world, {"data", "local"});
  CHECK(taken.error().kind == ErrorKind::conflict);
  CHECK(taken.error().message ==
        "create data: driver 'vendor-nfs' already has volume 'data': volume name must be unique");
  CHECK(volumes(world).drivers() == std::vector<std::string>{"local", "vendor-nfs"});
}

TEST_CASE("remove and usage fail for a missing volume, but a forced remove succeeds") {
  StartedWorld world;
  CHECK(volumes(world).find("data").error().message == "get data: no such volume");
  const Status gone = remove(world, "data");
  CHECK(gone.error().kind == ErrorKind::not_found);
  CHECK(gone.error().message == "get data: no such volume");
  CHECK(remove(world, "data", true));
  CHECK(world.run(volumes(world).usage("data")).error().kind == ErrorKind::not_found);
}

TEST_CASE("a refused removal keeps the volume and names the driver") {
  StartedWorld world;
  REQUIRE(create(world, {"data", "nfs"}));
  world.nfs.refusals["remove"] = Error{ErrorKind::busy, "somebody reads it"};
  const Status busy = remove(world, "data");
  CHECK(busy.error().kind == ErrorKind::busy);
  CHECK(busy.error().message == "remove data: driver vendor-nfs: somebody reads it");
  CHECK(volumes(world).find("data"));
  world.nfs.refusals.clear();
  CHECK(remove(world, "data"));
}

TEST_CASE("a removal's outcome is looked up if its reply was lost") {
  StartedWorld world;
  REQUIRE(create(world, {"data"}));
  world.local.lost["remove"] = Error{ErrorKind::plugin_lost, "it died"};
  CHECK(remove(world, "data"));
  CHECK(volumes(world).list().empty());
  REQUIRE(create(world, {"more"}));
  world.local.lost.clear();
  world.local.refusals["remove"] = Error{ErrorKind::plugin_lost, "it died"};
  CHECK(remove(world, "more").error().kind == ErrorKind::plugin_lost);
  CHECK(volumes(world).find("more"));
}

TEST_CASE("a create with an unknown outcome is finished later, not rolled back") {
  World world;
  world.sweep_period = std::chrono::milliseconds(30);
  world.start_agent();
  world.local.lost["create"] = Error{ErrorKind::deadline, "no answer"};
  CHECK(create(world, {"data", "", {{"k", "v"}}, {}}).error().kind == ErrorKind::deadline);
  CHECK(volumes(world).list().empty());
  world.local.lost.clear();
  CHECK(world.until([&] { return volumes(world).find("data").has_value(); }));
  CHECK(volumes(world).find("data")->options.at("k") == "v");
  CHECK(count(world.local.calls, "remove data") == 0);
}

TEST_CASE("concurrent creates of the same volume yield one volume") {
  StartedWorld world;
  int made = 0;
  const auto ask = [&](std::string name) -> boost::asio::awaitable<void> {
    VolumeSpec wish;
    wish.name = std::move(name);
    const Result<Volume> volume = co_await volumes(world).create(std::move(wish));
    if (volume) ++made;
  };
  for (int i = 0; i < 5; ++i) boost::asio::co_spawn(world.loop, ask("data"), boost::asio::detached);
  REQUIRE(world.until([&] { return made == 5; }));
  CHECK(count(world.local.calls, "create data") == 1);
}

TEST_CASE("a task uses its volumes as long as its container exists") {
  StartedWorld world;
  const AssignedTask task = world.with_state(TaskState::running, data_task());
  const std::string id = World::id(task);
  CHECK(world.local.volumes.at("data").holders == std::set<std::string>{id});
  const drivers::ContainerMount& mount = world.runtime.containers.at(id).request.mounts.front();
  CHECK(mount.source == "/volumes/local/data");
  CHECK(mount.target == "/data");
  CHECK(mount.volume == "data");
  const auto shown = world.agent->resources().containers.find(id).value();
  REQUIRE(shown->mounts.size() == 1);
  CHECK(shown->mounts[0].source == "/volumes/local/data");
  CHECK(shown->mounts[0].driver == "local");
  const Status refused = remove(world, "data", true);
  CHECK(refused.error().kind == ErrorKind::conflict);
  CHECK(refused.error().message == "remove data: volume is in use - [" + id + "]");
  world.runtime.end(id, 0);
  REQUIRE(world.is(task, TaskState::complete));
  CHECK_FALSE(remove(world, "data"));  // the container still exists
  REQUIRE(world.unassign_all());
  CHECK(world.local.volumes.at("data").holders.empty());
  CHECK(count(world.local.calls, "unpublish data by " + id + " with ") == 1);
  CHECK(action_count(world, "mount") == 1);
  CHECK(action_count(world, "unmount") == 1);
  CHECK(remove(world, "data"));
}

// Regression: a stop-first update hung, because the new task mounted a disk that the old one still
// had.
TEST_CASE("a disk of a driver is mounted only while its task is told to run") {
  StartedWorld world;
  AssignedTask task = with_mounts(World::task(1), {volume_of("nfs", "disk", "/data")});
  const std::string id = World::id(task);
  world.advance(task, TaskState::ready);
  CHECK(world.nfs.volumes.empty());
  world.advance(task, TaskState::running);
  CHECK(world.nfs.volumes.at("disk").holders == std::set<std::string>{id});
  SECTION("it is free before the task is reported as stopped") {
    world.advance(task, TaskState::shutdown);
    CHECK(world.nfs.volumes.at("disk").holders.empty());
  }
  SECTION("it is free after the task fails") {
    world.runtime.end(id, 1);
    CHECK(world.until([&] { return world.nfs.volumes.at("disk").holders.empty(); }));
  }
  world.restart_agent();
  REQUIRE(create(world, {"other", "nfs"}));  // waits for the driver's restore
  CHECK(world.nfs.volumes.at("disk").holders.empty());
  CHECK(remove(world, "disk").error().message == "remove disk: volume is in use - [" + id + "]");
  world.assign({});
  REQUIRE(world.until([&] { return holds_nothing(world, "disk"); }));
  CHECK(count(world.nfs.calls, "unpublish disk by " + id + " with ") == 1);
}

TEST_CASE("two tasks on a node share a volume, and each call lists the other users") {
  StartedWorld world;
  const AssignedTask first = data_task();
  const AssignedTask second = with_mounts(World::task(2), {volume_at("data", "/data", true)});
  world.bring_up({first});
  world.assign({first, second});
  REQUIRE(world.is(second, TaskState::running));
  const std::string a = World::id(first);
  const std::string b = World::id(second);
  CHECK(count(world.local.calls, "create data") == 1);
  CHECK(count(world.local.calls, "publish data by " + b + " with " + a + " read-only") == 1);
  CHECK(world.runtime.containers.at(b).request.mounts.front().read_only);
  world.assign({second});
  REQUIRE(world.until([&] { return world.local.volumes.at("data").holders.size() == 1; }));
  CHECK(count(world.local.calls, "unpublish data by " + a + " with " + b) == 1);
}

TEST_CASE("an anonymous volume is removed with its task") {
  StartedWorld world;
  world.bring_up(
      {with_mounts(World::task(1), {volume_at("", "/scratch"), volume_at("", "/more")})});
  REQUIRE(world.local.volumes.size() == 2);
  const std::vector<Volume> all = volumes(world).list();
  CHECK(all[0].labels.contains(kAnonymousVolumeLabel));
  CHECK_FALSE(remove(world, all[0].name));
  REQUIRE(world.unassign_all());
  CHECK(world.local.volumes.empty());
  CHECK(volumes(world).list().empty());
}

TEST_CASE("a permanent driver error rejects the task with the driver's name and reason") {
  StartedWorld world;
  model::Mount mount = volume_of("nfs", "data", "/data");
  mount.volume->driver->options["typo"] = "1";
  const AssignedTask task =
      world.with_state(TaskState::rejected, with_mounts(World::task(1), {mount}));
  CHECK(world.last(task).error() == "create data: driver vendor-nfs: unknown option \"typo\"");

  const AssignedTask other = with_mounts(World::task(2), {volume_at("more", "/data")});
  world.local.refusals["publish"] = Error{ErrorKind::exhausted, "no loop device is free"};
  world.assign({task, other});
  REQUIRE(world.is(other, TaskState::rejected));
  CHECK(world.last(other).error() == "volume more: driver local: no loop device is free");
  world.local.refusals.clear();

  world.local.path_prefix = "here";
  const AssignedTask third = world.with_state(
      TaskState::rejected, with_mounts(World::task(3), {volume_at("some", "/data")}));
  CHECK(
      world.last(third).error() ==
      "volume some: driver local returned a path that is not absolute: 'here/volumes/local/some'");
}

TEST_CASE("an unavailable driver delays the task, is reported, and is retried") {
  StartedWorld world;
  world.local.refusals["publish"] = Error{ErrorKind::unavailable, "the server does not answer"};
  const AssignedTask task = data_task();
  world.assign({task});
  REQUIRE(world.shows(task, "volume data: driver local: the server does not answer"));
  CHECK(world.last(task).state == TaskState::preparing);
  world.local.refusals.clear();
  CHECK(world.is(task, TaskState::running));
}

TEST_CASE("a failed release is retried before the task is forgotten") {
  StartedWorld world;
  const AssignedTask task = world.with_state(TaskState::running, data_task());
  world.local.refusals["unpublish"] = Error{ErrorKind::unavailable, "not now"};
  world.assign({});
  REQUIRE(world.until([&] {
    return count(world.local.calls, "unpublish data by " + World::id(task) + " with ") >= 2;
  }));
  CHECK(world.agent->reports().size() == 1);
  world.local.refusals.clear();
  CHECK(world.until([&] { return world.agent->reports().empty(); }));
  CHECK(world.local.volumes.at("data").holders.empty());
}

TEST_CASE("a volume whose data is lost is not silently recreated") {
  StartedWorld world;
  REQUIRE(create(world, {"data"}));
  world.local.volumes.clear();
  const AssignedTask task = world.with_state(TaskState::rejected, data_task());
  CHECK(world.last(task).error() ==
        "volume data: driver local has lost its data; remove the volume to begin again: no volume "
        "data");
  CHECK(world.local.volumes.empty());
}

TEST_CASE("binds need their source, and mounts are ordered by target") {
  StartedWorld world;
  model::Mount bind;
  bind.type = model::MountType::bind;
  bind.source = world.folder + "/absent";
  bind.target = "/a/host";
  model::Mount memory;
  memory.type = model::MountType::tmpfs;
  memory.target = "/a/host/tmp";
  memory.tmpfs = model::TmpfsOptions{1 << 20, 0700};
  const AssignedTask task = world.with_state(
      TaskState::rejected, with_mounts(World::task(1), {memory, bind, volume_at("data", "/a")}));
  CHECK(world.last(task).error() ==
        "invalid mount config for type \"bind\": bind source path does not exist: " + bind.source +
            "; create it on the node, or use a volume");
  CHECK(world.local.volumes.empty());

  std::filesystem::create_directory(bind.source);
  const AssignedTask other = world.with_state(
      TaskState::running, with_mounts(World::task(2), {memory, bind, volume_at("data", "/a")}));
  const auto& mounts = world.runtime.containers.at(World::id(other)).request.mounts;
  REQUIRE(mounts.size() == 6);
  CHECK(mounts[0].volume == "data");
  CHECK(mounts[1].source == bind.source);
  CHECK(mounts[2].type == drivers::ContainerMount::Type::tmpfs);
  CHECK(mounts[2].tmpfs.size_bytes == 1 << 20);
  CHECK(mounts[2].tmpfs.mode == 0700);
  CHECK(world.agent->resources().containers.find(World::id(other)).value()->mounts.size() == 3);
}

// A node expands a task's templates before it creates anything.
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
  CHECK_THAT(world.last(task).error(), Catch::Contains("\"data/\" includes invalid characters"));
  CHECK(volumes(world).list().empty());
  CHECK(world.runtime.containers.empty());
}

}  // namespace
}  // namespace skep::agent::test
