// Tests volumes when something else fails: agent.db, another driver, the runtime or the task.
// SPDX-License-Identifier: Apache-2.0
#include <sqlite3.h>

#include <catch2/catch.hpp>
#include <filesystem>

#include "daemon/agent/standalone/standalone_container.hpp"
#include "tests/unit/agent/volumes_world.hpp"
#include "tests/unit/skip.hpp"

namespace skep::agent::test {
namespace {

// Opens agent.db the same way as the running agent, or the two couldn't share the file.
void alter_database(const World& world, const std::string& text) {
  sqlite3* connection = nullptr;
  REQUIRE(sqlite3_open_v2((world.folder + "/data/agent.db").c_str(), &connection,
                          SQLITE_OPEN_READWRITE, "unix-excl") == SQLITE_OK);
  CHECK(sqlite3_exec(connection, text.c_str(), nullptr, nullptr, nullptr) == SQLITE_OK);
  sqlite3_close(connection);
}

// Makes writes of volume rows fail until let_write().
void forbid_writing(const World& world) {
  alter_database(world,
                 "CREATE TRIGGER full BEFORE INSERT ON volume "
                 "BEGIN SELECT RAISE(FAIL, 'the disk is full'); END");
}
void let_write(const World& world) {
  alter_database(world, "DROP TRIGGER full");
}

TEST_CASE(
    "a standalone container whose record can't be written doesn't change, but can be removed") {
  skep::testing::need_root();
  StartedWorld world;
  world.agent->assign_nothing();
  auto& standalone = world.agent->resources().standalone;
  StandaloneRequest asked;
  asked.spec.task.container.image = "httpd";
  StandaloneContainer& container =
      *standalone.owner(world.run(standalone.create(asked)).value().id).value();
  REQUIRE(world.run(container.start()));
  alter_database(world,
                 "CREATE TRIGGER full BEFORE INSERT ON standalone "
                 "BEGIN SELECT RAISE(FAIL, 'the disk is full'); END");
  CHECK_FALSE(world.run(container.update([](StandaloneSpec& spec) {
    spec.restart = RestartRule::always;
    return Status();
  })));
  CHECK_FALSE(container.rename("other"));
  const auto row = world.agent->resources().containers.list().at(0);
  CHECK(row->standalone->spec.restart == RestartRule::no);
  CHECK(row->name != "other");
  CHECK(world.run(container.stop({"SIGKILL", model::Nanoseconds(0)})));
  CHECK(world.run(container.remove({true, true})));
  CHECK(world.runtime.containers.empty());
  CHECK(world.network.endpoints.empty());
}

std::vector<StoredVolume> stored_volumes(const World& world) {
  const Result<std::unique_ptr<AgentDb>> db = AgentDb::open(world.folder + "/data/agent.db");
  REQUIRE(db);
  return (*db)->volumes().value();
}

// Returns once settle() has processed all existing volumes. Their names sort before this marker's.
void settle_all(World& world) {
  world.local.lost["create"] = Error{ErrorKind::deadline, "no answer"};
  REQUIRE_FALSE(create(world, {"zzz"}));
  world.local.lost.clear();
  REQUIRE(world.until([&] { return volumes(world).find("zzz").has_value(); }));
  REQUIRE(remove(world, "zzz"));
}

// --- a task that never had a container

// As a task's last mount, it rejects the task once the other volumes are mounted.
model::Mount volume_of_no_driver() {
  return volume_of("missing", "other", "/other");
}

TEST_CASE("a rejected task uses no volume, and its anonymous volumes are removed") {
  StartedWorld world;
  const AssignedTask task = world.with_state(
      TaskState::rejected,
      with_mounts(World::task(1),
                  {volume_at("data", "/data"), volume_at("", "/own"), volume_of_no_driver()}));
  CHECK(world.until([&] { return holds_nothing(world, "data"); }));
  CHECK(world.until([&] { return world.local.volumes.size() == 1; }));
  CHECK(world.local.volumes.at("data").holders.empty());
  CHECK(world.agent->reports().size() == 1);
  CHECK(remove(world, "data"));
}

TEST_CASE("a task refused by its volume driver uses no volume and causes no event") {
  StartedWorld world;
  world.local.refusals["publish"] = Error{ErrorKind::exhausted, "no loop device is free"};
  const AssignedTask task = world.with_state(TaskState::rejected, data_task());
  CHECK(world.until([&] { return holds_nothing(world, "data"); }));
  CHECK(count(world.local.calls, "unpublish data by " + World::id(task) + " with ") == 1);
  CHECK(action_count(world, "mount") == 0);
  CHECK(action_count(world, "unmount") == 0);
  // Nor does the task use the volume after the agent's next start.
  world.stop_agent();
  world.local.refusals.clear();
  world.start_agent();
  CHECK(remove(world, "data"));
}

TEST_CASE("a rejected task releases its volumes as soon as the driver and runtime allow") {
  StartedWorld world;
  world.runtime.busy["remove"] = 2;
  world.local.refusals["unpublish"] = Error{ErrorKind::unavailable, "not now"};
  const AssignedTask task = world.with_state(
      TaskState::rejected,
      with_mounts(World::task(1), {volume_at("data", "/data"), volume_of_no_driver()}));
  const std::string call = "unpublish data by " + World::id(task) + " with ";
  REQUIRE(world.until([&] { return count(world.local.calls, call) >= 2; }));
  CHECK_FALSE(holds_nothing(world, "data"));
  world.local.refusals.clear();
  CHECK(world.until([&] { return holds_nothing(world, "data"); }));
}

TEST_CASE("a task stopped before it has a container uses no volume") {
  StartedWorld world;
  world.runtime.busy["create"] = 1'000'000;
  AssignedTask task = data_task();
  world.assign({task});
  REQUIRE(world.shows(task, "create has to wait"));
  CHECK_FALSE(holds_nothing(world, "data"));
  world.advance(task, TaskState::shutdown);
  CHECK(world.until([&] { return holds_nothing(world, "data"); }));
}

TEST_CASE("a stopped task doesn't wait for its volume to be populated") {
  StartedWorld world;
  world.runtime.fills = true;
  AssignedTask task = data_task();
  world.assign({task});
  REQUIRE(world.until([&] { return !world.runtime.containers.empty(); }));
  world.advance(task, TaskState::shutdown);
  CHECK(world.until([&] { return world.runtime.containers.empty(); }));
  CHECK(world.until([&] { return holds_nothing(world, "data"); }));
}

TEST_CASE("a mount is reported once, even if it took two attempts") {
  StartedWorld world;
  world.local.refusals["publish"] = Error{ErrorKind::unavailable, "not now"};
  const AssignedTask task = data_task();
  world.assign({task});
  REQUIRE(world.until([&] { return !world.last(task).error().empty(); }));
  CHECK(action_count(world, "mount") == 0);
  world.local.refusals.clear();
  world.runtime.busy["create"] = 1;  // and published once more after that
  REQUIRE(world.is(task, TaskState::running));
  CHECK(action_count(world, "mount") == 1);
}

TEST_CASE("a task rejected after an agent restart leaves no container") {
  StartedWorld world;
  world.runtime.busy["create"] = 1'000'000;
  const AssignedTask task = data_task();
  world.assign({task});
  REQUIRE(world.shows(task, "create has to wait"));
  world.restart_agent();
  CHECK_FALSE(world.agent->resources().containers.find(World::id(task)));
  world.runtime.busy.clear();
  world.runtime.images.clear();
  world.runtime.registry.clear();
  world.bring_up({task}, TaskState::rejected);
  CHECK(world.until([&] { return holds_nothing(world, "data"); }));
  CHECK(world.until([&] { return !world.agent->resources().containers.find(World::id(task)); }));
}

TEST_CASE("a task stopped after an agent restart, before it has a container, uses no volume") {
  StartedWorld world;
  world.runtime.lost.insert("create");  // created, but the reply is lost
  AssignedTask task = data_task();
  world.assign({task});
  REQUIRE(world.shows(task, "create: its process died"));
  world.stop_agent();
  REQUIRE(world.runtime.containers.size() == 1);
  world.start_agent();
  CHECK_FALSE(world.agent->resources().containers.find(World::id(task)));
  world.advance(task, TaskState::shutdown);
  CHECK(world.until([&] { return world.runtime.containers.empty(); }));
  CHECK(world.until([&] { return holds_nothing(world, "data"); }));
  CHECK_FALSE(world.agent->resources().containers.find(World::id(task)));
  CHECK(remove(world, "data"));
}

TEST_CASE("a terminated task's half-created container is also removed after a restart") {
  StartedWorld world;
  world.runtime.lost.insert("create");
  AssignedTask task = data_task();
  world.assign({task});
  REQUIRE(world.shows(task, "create: its process died"));
  world.runtime.busy["remove"] = 1'000'000;  // the agent stops first
  world.advance(task, TaskState::shutdown);
  world.stop_agent();
  REQUIRE(world.runtime.containers.size() == 1);
  world.runtime.busy["remove"] = 0;
  world.start_agent();
  CHECK(world.until([&] { return world.runtime.containers.empty(); }));
  CHECK(world.until([&] { return holds_nothing(world, "data"); }));
  CHECK_FALSE(world.agent->resources().containers.find(World::id(task)));
}

TEST_CASE("a terminated task keeps its fully created container across restarts") {
  StartedWorld world;
  AssignedTask task = world.with_state(TaskState::running, data_task());
  world.restart_agent();
  world.advance(task, TaskState::shutdown);
  world.restart_agent();
  REQUIRE(world.has_container(task, ContainerState::exited));
  // Starting another task allows time for a wrongful removal to show.
  const AssignedTask next = World::task(2);
  world.assign({task, next});
  REQUIRE(world.is(next, TaskState::running));
  CHECK(world.runtime.containers.contains(World::id(task)));
  CHECK_FALSE(holds_nothing(world, "data"));
}

// --- another driver

TEST_CASE("an unavailable volume driver does not delay freeing a task's address and namespace") {
  StartedWorld world;
  const AssignedTask task = world.with_state(TaskState::running, data_task());
  REQUIRE(world.network.endpoints.size() == 1);
  world.local.refusals["unpublish"] = Error{ErrorKind::unavailable, "not now"};
  world.assign({});
  CHECK(world.until([&] { return world.network.endpoints.empty(); }));
  CHECK(world.until([&] { return !world.has_namespace(task); }));
  const std::string call = "unpublish data by " + World::id(task) + " with ";
  REQUIRE(world.until([&] { return count(world.local.calls, call) >= 2; }));
  CHECK(world.agent->reports().size() == 1);  // kept until its volume is released
  world.local.refusals.clear();
  CHECK(world.until([&] { return world.agent->reports().empty(); }));
  CHECK(holds_nothing(world, "data"));
}

TEST_CASE("an unavailable driver does not block the release of other drivers' volumes") {
  StartedWorld world;
  world.bring_up(
      {with_mounts(World::task(1), {volume_of("nfs", "aa", "/aa"), volume_at("bb", "/bb")})});
  world.nfs.refusals["unpublish"] = Error{ErrorKind::unavailable, "the server does not answer"};
  world.assign({});
  CHECK(world.until([&] { return world.local.volumes.at("bb").holders.empty(); }));
  CHECK_FALSE(holds_nothing(world, "aa"));
  CHECK(world.agent->reports().size() == 1);
  world.nfs.refusals.clear();
  CHECK(world.until([&] { return world.agent->reports().empty(); }));
}

TEST_CASE("a failed restore after a driver crash is retried before the volume is used") {
  StartedWorld world;
  REQUIRE(create(world, {"data", "nfs"}));
  world.nfs.refusals["restore"] = Error{ErrorKind::unavailable, "the server does not answer"};
  world.nfs.die();
  const Status early = remove(world, "data");
  REQUIRE_FALSE(early);
  CHECK(early.error().message ==
        "remove data: driver vendor-nfs is not ready: the server does not answer");
  CHECK(create(world, {"other", "nfs"}));  // others work
  world.nfs.restored.clear();
  world.nfs.refusals.clear();
  CHECK(world.until([&] { return count(world.nfs.restored, "data with ") == 1; }));
  CHECK(world.until([&] { return remove(world, "data").has_value(); }));
}

TEST_CASE("after a lost database, no volume is hidden because its driver lists slowly") {
  World world;
  world.nfs.volumes["data"].data = "of nfs";
  world.nfs.refusals["list"] = Error{ErrorKind::unavailable, "the server does not answer"};
  world.start_agent();
  const AssignedTask task = data_task();
  world.assign({task});
  REQUIRE(world.shows(
      task,
      "create data: it may be a volume of driver vendor-nfs, which has not listed its volumes "
      "yet (name a driver to continue): the server does not answer"));
  CHECK(world.local.volumes.empty());
  CHECK(create(world, {"mine", "local"}));
  CHECK(create(world, {}));  // its name can't be taken
  world.nfs.refusals.clear();
  REQUIRE(world.is(task, TaskState::running));
  CHECK(world.nfs.volumes.at("data").data == "of nfs");
  CHECK(world.nfs.volumes.at("data").holders == std::set<std::string>{World::id(task)});
  CHECK_FALSE(world.local.volumes.contains("data"));
}

TEST_CASE("a driver that has listed its volumes once blocks no other at later starts") {
  StartedWorld world;
  REQUIRE(world.until([&] { return world.local.named && world.nfs.named; }));
  world.stop_agent();
  world.nfs.refusals["list"] = Error{ErrorKind::unavailable, "the server does not answer"};
  world.start_agent();
  CHECK(create(world, {"data"}));
}

// --- agent.db

TEST_CASE("a removal that could not be persisted is not carried out later") {
  World world;
  world.sweep_period = std::chrono::milliseconds(30);
  world.start_agent();
  REQUIRE(create(world, {"data"}));
  forbid_writing(world);
  const Status refused = remove(world, "data");
  REQUIRE_FALSE(refused);
  CHECK(refused.error().message.find("the disk is full") != std::string::npos);
  let_write(world);
  settle_all(world);
  CHECK(count(world.local.calls, "remove data") == 0);
  CHECK(volumes(world).find("data"));
  CHECK(create(world, {"data"}));
  CHECK(count(world.local.calls, "create data") == 1);
}

TEST_CASE("a removal that its driver refused is not carried out after the next start either") {
  World world;
  world.sweep_period = std::chrono::milliseconds(30);
  world.start_agent();
  REQUIRE(create(world, {"data"}));
  // The disk fills up between recording the intent and the refusal.
  alter_database(world,
                 "CREATE TRIGGER full BEFORE INSERT ON volume WHEN NEW.more LIKE '%\"made\"%' "
                 "BEGIN SELECT RAISE(FAIL, 'the disk is full'); END");
  world.local.refusals["remove"] = Error{ErrorKind::busy, "somebody reads it"};
  const Status refused = remove(world, "data");
  CHECK(refused.error().message == "remove data: driver local: somebody reads it");
  world.local.refusals.clear();
  let_write(world);
  settle_all(world);
  CHECK(count(world.local.calls, "remove data") == 1);
  world.stop_agent();
  REQUIRE(stored_volumes(world).size() == 1);
  CHECK(stored_volumes(world)[0].stage == VolumeStage::made);
}

TEST_CASE("a volume whose row could not be deleted is removed on the next attempt") {
  World world;
  world.sweep_period = std::chrono::milliseconds(30);
  world.start_agent();
  REQUIRE(create(world, {"data"}));
  alter_database(world,
                 "CREATE TRIGGER full BEFORE DELETE ON volume "
                 "BEGIN SELECT RAISE(FAIL, 'the disk is full'); END");
  CHECK_FALSE(remove(world, "data"));
  CHECK(action_count(world, "destroy") == 0);
  let_write(world);
  CHECK(world.until([&] { return volumes(world).list().empty(); }));
  CHECK(action_count(world, "destroy") == 1);
}

TEST_CASE("a volume user that could not be persisted is not added") {
  StartedWorld world;
  REQUIRE(create(world, {"data"}));
  forbid_writing(world);
  const AssignedTask task = world.with_state(TaskState::rejected, data_task());
  CHECK(world.last(task).error().find("the disk is full") != std::string::npos);
  CHECK(holds_nothing(world, "data"));
  let_write(world);
  REQUIRE(world.unassign_all());
  CHECK(count(world.local.calls, "publish data by " + World::id(task) + " with ") == 0);
  CHECK(count(world.local.calls, "unpublish data by " + World::id(task) + " with ") == 0);
}

TEST_CASE("a released volume user is never dropped only in memory") {
  StartedWorld world;
  const AssignedTask task = world.with_state(TaskState::running, data_task());
  forbid_writing(world);
  world.assign({});
  const std::string call = "unpublish data by " + World::id(task) + " with ";
  REQUIRE(world.until([&] { return count(world.local.calls, call) >= 1; }));
  let_write(world);
  REQUIRE(world.until([&] { return world.agent->reports().empty(); }));
  world.stop_agent();
  REQUIRE(stored_volumes(world).size() == 1);
  CHECK(stored_volumes(world)[0].holders.empty());
}

TEST_CASE("a damaged volume row is reported by name") {
  StartedWorld world;
  REQUIRE(create(world, {"data"}));
  world.stop_agent();
  const std::string whole = R"("driver": "local", "stage": "made", "created_at": 1, "holders": [])";
  for (const char* damage :
       {"no JSON", "[]", R"({"driver": "local", "created_at": 1, "holders": []})",
        R"({"driver": "local", "stage": "made", "created_at": "today", "holders": []})",
        R"({"driver": "local", "stage": "made", "created_at": 1, "holders": "me"})",
        R"({"driver": 1, "stage": "made", "created_at": 1, "holders": []})"}) {
    alter_database(world, "UPDATE volume SET more = '" + std::string(damage) + "'");
    const Result<std::unique_ptr<AgentDb>> db = AgentDb::open(world.folder + "/data/agent.db");
    REQUIRE(db);
    INFO(damage);
    const Result<std::vector<StoredVolume>> read = (*db)->volumes();
    REQUIRE_FALSE(read);
    CHECK(read.error().message == "agent.db: volume data is damaged");
  }
  alter_database(world, "UPDATE volume SET more = '{" + whole + "}'");
  CHECK(stored_volumes(world).size() == 1);
}

// --- the runtime

TEST_CASE(
    "with a lost database and an unavailable runtime, nothing is restored without its volume "
    "users") {
  StartedWorld world;
  const AssignedTask task = world.with_state(TaskState::running, data_task());
  world.stop_agent();
  std::filesystem::remove_all(world.folder + "/data");
  world.local.named.reset();
  world.runtime.set_away(true);
  world.start_agent();
  CHECK_FALSE(remove(world, "data"));
  const Result<Volume> early = create(world, {"data", "local"});
  REQUIRE_FALSE(early);
  CHECK(early.error().message ==
        "create data: driver local is not ready: can't find out which containers use which "
        "volumes: no answer");
  CHECK_FALSE(world.local.named);
  world.runtime.set_away(false);
  REQUIRE(world.until([&] { return volumes(world).find("data").has_value(); }));
  const Status in_use = remove(world, "data");
  REQUIRE_FALSE(in_use);
  CHECK(in_use.error().kind == ErrorKind::conflict);
  CHECK(world.local.volumes.at("data").holders == std::set<std::string>{World::id(task)});
}

// --- definite failures and unknown outcomes

TEST_CASE("a create that failed temporarily is not retried in the background") {
  World world;
  world.sweep_period = std::chrono::milliseconds(30);
  for (const ErrorKind kind : {ErrorKind::unavailable, ErrorKind::busy}) {
    world.start_agent();
    world.local.refusals["create"] = Error{kind, "not now"};
    const Result<Volume> refused = create(world, {"data", "", {{"k", "old"}}, {}});
    REQUIRE_FALSE(refused);
    CHECK(refused.error().kind == kind);
    world.local.refusals.clear();
    settle_all(world);
    CHECK_FALSE(world.local.volumes.contains("data"));
    const Result<Volume> made = create(world, {"data", "", {{"k", "new"}}, {}});
    REQUIRE(made);
    CHECK(made->options.at("k") == "new");
    REQUIRE(remove(world, "data"));
    world.stop_agent();
  }
}

TEST_CASE("a create with an unknown outcome is kept while it can't be retried") {
  World world;
  world.sweep_period = std::chrono::milliseconds(30);
  world.start_agent();
  world.local.lost["create"] = Error{ErrorKind::deadline, "no answer"};
  CHECK_FALSE(create(world, {"data", "", {{"k", "v"}}, {}}));
  world.local.lost.clear();
  world.local.refusals["create"] = Error{ErrorKind::unavailable, "not now"};
  CHECK(create(world, {"data", "", {{"k", "v"}}, {}}).error().kind == ErrorKind::unavailable);
  world.local.refusals.clear();
  CHECK(world.until([&] { return volumes(world).find("data").has_value(); }));
}

TEST_CASE("a create that can no longer finish is replaced by the next request") {
  StartedWorld world;
  world.local.refusals["create"] = Error{ErrorKind::deadline, "no answer"};
  CHECK_FALSE(create(world, {"data", "", {{"typo", "1"}}, {}}));
  world.local.refusals.clear();
  const Result<Volume> made = create(world, {"data", "", {{"k", "v"}}, {}});
  REQUIRE(made);
  CHECK(made->options.at("k") == "v");
}

TEST_CASE("a removal with an unknown outcome is retried until the volume is gone") {
  World world;
  world.sweep_period = std::chrono::milliseconds(30);
  world.start_agent();
  REQUIRE(create(world, {"data"}));
  world.local.refusals["remove"] = Error{ErrorKind::deadline, "no answer"};
  const Status unknown = remove(world, "data");
  CHECK(unknown.error().kind == ErrorKind::deadline);
  CHECK(unknown.error().message ==
        "remove data: driver local: no answer; its removal is repeated until it is gone");
  world.local.refusals["remove"] = Error{ErrorKind::unavailable, "not now"};
  const int64_t before = count(world.local.calls, "remove data");
  REQUIRE(world.until([&] { return count(world.local.calls, "remove data") >= before + 2; }));
  CHECK(volumes(world).find("data"));
  world.local.refusals.clear();
  CHECK(world.until([&] { return volumes(world).list().empty(); }));
  CHECK(world.local.volumes.empty());
  CHECK(action_count(world, "destroy") == 1);
}

TEST_CASE("a volume stays if its driver refuses the retry of a removal with an unknown outcome") {
  World world;
  world.sweep_period = std::chrono::milliseconds(30);
  world.start_agent();
  REQUIRE(create(world, {"data"}));
  world.local.refusals["remove"] = Error{ErrorKind::plugin_lost, "it died"};
  CHECK_FALSE(remove(world, "data"));
  const int64_t before = count(world.local.calls, "remove data");
  world.local.refusals["remove"] = Error{ErrorKind::busy, "somebody reads it"};
  REQUIRE(world.until([&] { return count(world.local.calls, "remove data") > before; }));
  world.local.refusals.clear();
  settle_all(world);
  CHECK(volumes(world).find("data"));
  CHECK(world.local.volumes.contains("data"));
}

}  // namespace
}  // namespace skep::agent::test
