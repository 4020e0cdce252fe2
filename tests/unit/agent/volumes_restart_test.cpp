// Tests volumes across an agent crash at any point, and across the loss of its database.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <filesystem>

#include "tests/unit/agent/volumes_world.hpp"

namespace skep::agent::test {
namespace {

// Starts a create that hangs in the driver.
void begin_create(World& world, const std::string& name) {
  boost::asio::co_spawn(world.loop, volumes(world).create({name}), boost::asio::detached);
}

TEST_CASE("at startup each driver's volumes and users are restored before any use") {
  StartedWorld world;
  const AssignedTask first = data_task();
  const AssignedTask second = data_task(2);
  REQUIRE(create(world, {"idle"}));
  world.bring_up({first, second});
  world.stop_agent();
  world.local.restored.clear();
  world.local.calls.clear();
  world.start_agent();
  REQUIRE(world.until([&] { return world.local.restored.size() == 2; }));
  std::string both = std::min(World::id(first), World::id(second)) + "," +
                     std::max(World::id(first), World::id(second));
  CHECK(world.local.restored == std::vector<std::string>{"data with " + both, "idle with "});
  REQUIRE(world.until([&] { return world.local.named.has_value(); }));
  CHECK(*world.local.named == std::set<std::string>{"data", "idle"});
  CHECK(world.local.calls.empty());  // nothing is published twice
  CHECK_FALSE(remove(world, "data"));
  const auto shown = world.agent->resources().containers.find(World::id(first)).value();
  REQUIRE(shown->mounts.size() == 1);
  CHECK(shown->mounts[0].source == "/volumes/local/data");
  world.assign({first});
  REQUIRE(world.until([&] { return world.local.volumes.at("data").holders.size() == 1; }));
}

TEST_CASE("a restarted driver's volumes are restored with their current users") {
  StartedWorld world;
  const AssignedTask first = data_task();
  const AssignedTask second = data_task(2);
  world.bring_up({first, second});
  world.assign({first});
  REQUIRE(world.until([&] { return world.agent->reports().size() == 1; }));
  world.local.die();
  CHECK(world.local.restored == std::vector<std::string>{"data with " + World::id(first)});
  CHECK(*world.local.named == std::set<std::string>{"data"});
  CHECK(world.local.volumes.at("data").holders == std::set<std::string>{World::id(first)});
}

TEST_CASE("a driver without volumes gets an empty list") {
  StartedWorld world;
  REQUIRE(world.until([&] { return world.nfs.named.has_value(); }));
  CHECK(world.nfs.named->empty());
}

TEST_CASE("a create interrupted before the driver acted is finished") {
  StartedWorld world;
  world.local.hangs_before.insert("create");
  begin_create(world, "data");
  REQUIRE(world.until([&] { return count(world.local.calls, "create data") == 1; }));
  CHECK(volumes(world).list().empty());
  world.stop_agent();
  world.local.hangs_before.clear();
  world.start_agent();
  REQUIRE(world.until([&] { return volumes(world).find("data").has_value(); }));
  CHECK(world.local.volumes.size() == 1);
}

TEST_CASE("a create interrupted before the reply is finished and takes effect once") {
  StartedWorld world;
  world.local.hangs_after.insert("create");
  begin_create(world, "data");
  REQUIRE(world.until([&] { return world.local.volumes.contains("data"); }));
  world.local.volumes.at("data").data = "kept";
  world.stop_agent();
  world.local.hangs_after.clear();
  world.start_agent();
  REQUIRE(world.until([&] { return volumes(world).find("data").has_value(); }));
  CHECK(world.local.volumes.at("data").data == "kept");
}

TEST_CASE("an interrupted create that is later refused leaves nothing") {
  StartedWorld world;
  world.local.hangs_before.insert("create");
  begin_create(world, "data");
  REQUIRE(world.until([&] { return count(world.local.calls, "create data") == 1; }));
  world.stop_agent();
  world.local.hangs_before.clear();
  world.local.refusals["create"] = Error{ErrorKind::invalid, "no"};
  world.start_agent();
  REQUIRE(world.until([&] { return count(world.local.calls, "create data") == 2; }));
  world.local.refusals.clear();
  world.restart_agent();
  REQUIRE(world.until([&] { return world.local.named.has_value(); }));
  CHECK(create(world, {"other"}));
  CHECK(count(world.local.calls, "create data") == 2);
}

TEST_CASE("a removal interrupted before or after the driver acted is finished") {
  for (const bool done : {false, true}) {
    StartedWorld world;
    REQUIRE(create(world, {"data"}));
    (done ? world.local.hangs_after : world.local.hangs_before).insert("remove");
    boost::asio::co_spawn(world.loop, volumes(world).remove("data", false), boost::asio::detached);
    REQUIRE(world.until([&] { return count(world.local.calls, "remove data") == 1; }));
    CHECK(volumes(world).find("data"));
    world.stop_agent();
    world.local.hangs_after.clear();
    world.local.hangs_before.clear();
    world.start_agent();
    CHECK(world.until([&] { return volumes(world).list().empty(); }));
    CHECK(world.local.volumes.empty());
  }
}

TEST_CASE("a task interrupted between volume and container setup resumes or releases the volume") {
  for (const bool wanted : {true, false}) {
    StartedWorld world;
    world.local.hangs_after.insert("publish");
    const AssignedTask task =
        with_mounts(World::task(1), {volume_at("data", "/data"), volume_at("", "/own")});
    world.assign({task});
    REQUIRE(world.until([&] {
      return world.local.volumes.contains("data") && !world.local.volumes["data"].holders.empty();
    }));
    world.stop_agent();
    world.local.hangs_after.clear();
    world.start_agent();
    if (wanted) {
      world.bring_up({task});
      CHECK(world.local.volumes.size() == 2);
      CHECK(world.local.volumes.at("data").holders == std::set<std::string>{World::id(task)});
    } else {
      REQUIRE(world.unassign_all());
      REQUIRE(world.local.volumes.size() == 1);
      CHECK(world.local.volumes.at("data").holders.empty());
    }
  }
}

TEST_CASE("a lost database loses no data: volumes are adopted with their users") {
  StartedWorld world;
  const AssignedTask task = data_task();
  for (const char* name : {"ab", "cd", "ef"}) REQUIRE(create(world, {name}));
  world.bring_up({task});
  world.stop_agent();
  std::filesystem::remove_all(world.folder + "/data");
  world.start_agent();
  REQUIRE(world.until([&] { return volumes(world).list().size() == 4; }));
  CHECK(world.local.volumes.size() == 4);
  CHECK(volumes(world).find("data")->holders == std::set<std::string>{World::id(task)});
  CHECK(remove(world, "data").error().kind == ErrorKind::conflict);
  CHECK(remove(world, "ab"));
}

TEST_CASE("a volume user whose container is unknown is released") {
  World world;
  world.sweep_period = std::chrono::milliseconds(30);
  world.start_agent();
  const AssignedTask task = world.with_state(
      TaskState::running,
      with_mounts(World::task(1), {volume_at("data", "/data"), volume_at("", "/own")}));
  world.stop_agent();
  // The task's row and its container are lost, but its volumes' rows remain.
  const Result<std::unique_ptr<AgentDb>> db = AgentDb::open(world.folder + "/data/agent.db");
  REQUIRE(db);
  REQUIRE((*db)->remove(task.task.id));
  world.runtime.containers.clear();
  world.start_agent();
  REQUIRE(world.until([&] { return world.local.named.has_value(); }));
  CHECK_FALSE(world.local.volumes.at("data").holders.empty());
  world.assign({});
  REQUIRE(world.until([&] { return world.local.volumes.size() == 1; }));
  REQUIRE(world.until([&] { return world.local.volumes.at("data").holders.empty(); }));
  CHECK(volumes(world).list().size() == 1);
}

TEST_CASE("an orphaned container that can't be removed keeps its volumes") {
  World world;
  world.sweep_period = std::chrono::milliseconds(30);
  world.start_agent();
  const AssignedTask task = world.with_state(TaskState::running, data_task());
  world.stop_agent();
  std::filesystem::remove_all(world.folder + "/data");
  world.runtime.busy["restore_done"] = 1;
  world.runtime.busy["remove"] = 1000;
  world.start_agent();
  REQUIRE(world.until([&] { return volumes(world).find("data").has_value(); }));
  world.assign({});
  REQUIRE(world.until([&] { return world.runtime.busy["remove"] < 995; }));
  CHECK(world.runtime.containers.contains(World::id(task)));
  CHECK(volumes(world).find("data")->holders == std::set<std::string>{World::id(task)});
  CHECK(remove(world, "data").error().kind == ErrorKind::conflict);
  CHECK(world.local.volumes.at("data").holders.contains(World::id(task)));
  world.runtime.busy.clear();
  REQUIRE(world.until([&] { return volumes(world).find("data")->holders.empty(); }));
  CHECK(world.runtime.containers.empty());
}

TEST_CASE("a slow volume driver blocks neither sweeps nor other volumes") {
  World world;
  world.sweep_period = std::chrono::milliseconds(30);
  world.start_agent();
  world.assign({});
  world.local.hangs_before.insert("create");
  begin_create(world, "data");
  REQUIRE(world.until([&] { return count(world.local.calls, "create data") == 1; }));
  world.nfs.lost["create"] = Error{ErrorKind::deadline, "no answer"};
  CHECK_FALSE(create(world, {"more", "nfs"}));
  world.nfs.lost.clear();
  CHECK(world.until([&] { return volumes(world).find("more").has_value(); }));
  world.runtime.containers["orphan"];
  CHECK(world.until([&] { return world.runtime.containers.empty(); }));
  CHECK(count(world.local.calls, "create data") == 1);
}

TEST_CASE("a driver that can't restore yet blocks only its own volumes") {
  StartedWorld world;
  REQUIRE(create(world, {"data", "nfs"}));
  world.stop_agent();
  world.nfs.refusals["restore"] = Error{ErrorKind::unavailable, "the server does not answer"};
  world.nfs.named.reset();
  world.start_agent();
  CHECK(volumes(world).list().size() == 1);  // needs no driver
  CHECK(create(world, {"other"}));
  REQUIRE(world.until([&] {
    const Status refused = remove(world, "data");
    return !refused &&
           refused.error().message ==
               "remove data: driver vendor-nfs is not ready: the server does not answer";
  }));
  world.nfs.refusals.clear();
  CHECK(world.until([&] { return remove(world, "data").has_value(); }));
}

TEST_CASE("a volume that its driver has lost stays listed until a user decides") {
  StartedWorld world;
  REQUIRE(create(world, {"data"}));
  world.stop_agent();
  world.local.volumes.clear();
  world.start_agent();
  REQUIRE(create(world, {"other"}));
  CHECK(volumes(world).find("data"));
  CHECK(remove(world, "data"));
}

TEST_CASE("volumes of a removed driver are listed and can only be removed by force") {
  StartedWorld world;
  REQUIRE(create(world, {"data", "nfs"}));
  world.bring_up({with_mounts(World::task(1),
                              {volume_of("nfs", "used", "/used"), volume_of("nfs", "", "/own")})});
  world.stop_agent();
  world.nfs_configured = false;
  world.start_agent();
  CHECK(volumes(world).list().size() == 3);
  CHECK(remove(world, "data").error().message ==
        "remove data: error looking up volume plugin vendor-nfs: plugin \"vendor-nfs\" not found; "
        "this node has: local; install it again, or add --force to forget the volume and keep its "
        "data");
  // Regression: it was not_found, so `stack rm --volumes` said that it had removed the volume.
  CHECK(remove(world, "data").error().kind == ErrorKind::unavailable);
  CHECK(remove(world, "data", true));
  CHECK(remove(world, "used", true).error().kind == ErrorKind::conflict);
  REQUIRE(world.unassign_all());
  CHECK(volumes(world).list().size() == 1);
  CHECK(volumes(world).find("used")->holders.empty());
}

TEST_CASE("a volume that two drivers have belongs to the first, and no data is lost") {
  World world;
  world.local.volumes["data"].data = "of local";
  world.nfs.volumes["data"].data = "of nfs";
  world.nfs.volumes["-odd-"].data = "no name of ours";
  world.start_agent();
  REQUIRE(world.until([&] { return world.local.named && world.nfs.named; }));
  CHECK(volumes(world).list().size() == 1);
  CHECK(world.local.volumes.at("data").data == "of local");
  CHECK(world.nfs.volumes.at("data").data == "of nfs");
  CHECK(world.nfs.volumes.at("-odd-").data == "no name of ours");
}

}  // namespace
}  // namespace skep::agent::test
