// Tests which volumes a backup saves, which manager starts it, and what `skep status` says of it.
// SPDX-License-Identifier: Apache-2.0
#include "core/backup/backups.hpp"

#include <catch2/catch.hpp>

#include "core/planner/volumes/leases.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/status/status.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::test {
namespace {

// Two nodes, of which the first leads, and a backup every hour.
struct BackupWorld : World {
  BackupWorld() : World(2) {
    REQUIRE(keep({.location = "s3:host/bucket", .schedule = "0 * * * *", .keep = "last=1"}));
    REQUIRE(keep(seen_by(0)));
  }

  const model::Backups& state() const { return store().cluster()->backups; }
  Status keep(const model::Backups& next) { return ask(backup::replace, next); }
  model::Backups seen_by(size_t index) const {
    return backup::advance(store(), {node(index), node(0), now(), &model::only_utc});
  }
  std::string problems() const {
    std::string text;
    for (const status::Problem& one : status::assess(store(), {now(), node(0)}).problems) {
      if (one.check == status::Check::backups) text += one.what + ";";
    }
    return text;
  }
  model::VolumeLeaseId lease(const model::VolumeLease& wanted) {
    return ask(planner::lease_volumes, wanted, ids(), now()).value();
  }
  // A service with the volume "data".
  static model::ServiceSpec database(const std::string& label, uint64_t replicas = 1) {
    model::ServiceSpec made = spec("db", replicas);
    made.task.container.mounts.push_back({.source = "data", .target = "/data"});
    if (!label.empty()) made.labels["skep.backup"] = label;
    return made;
  }
};

TEST_CASE_METHOD(BackupWorld, "missed backups become one run, which only one manager starts") {
  CHECK(seen_by(0) == state());
  pass(std::chrono::hours(5));
  CHECK(problems() == "a backup is overdue;");
  CHECK(seen_by(1) == state());
  const model::Backups rival =
      backup::advance(store(), {node(1), node(1), now(), &model::only_utc});
  REQUIRE(rival.running_on == node(1));
  REQUIRE(keep(seen_by(0)));
  CHECK_FALSE(keep(rival));
  CHECK(state().running_on == node(0));
  CHECK(problems().empty());
  // The manager restarts, and finds its own run in the store.
  REQUIRE(keep(seen_by(0)));
  CHECK(problems() == "the last backup failed;");
  CHECK(seen_by(0) == state());
}

TEST_CASE_METHOD(BackupWorld, "only the manager that has the folder backs up into it") {
  model::Backups next = state();
  next.folder_node = node(1);
  REQUIRE(keep(next));
  pass(std::chrono::hours(1));
  CHECK(seen_by(0) == state());
  CHECK(seen_by(1).running_on == node(1));
}

TEST_CASE_METHOD(BackupWorld, "a label covers an existing volume, also while it has no task") {
  const model::ServiceId id = start(database(""));
  CHECK(problems() == "no backup covers data;");
  CHECK_FALSE(update(id, database("yes")));
  REQUIRE(update(id, database("exec:sync")));
  CHECK(problems().empty());
  CHECK(backup::targets(store()).at(0).commands.at(tasks(id).at(0)->id) == "sync");
  REQUIRE(scale(id, 0));
  settle();
  CHECK(backup::targets(store()).at(0).method == "live");
  CHECK(backup::targets(store()).at(0).commands.empty());
  REQUIRE(keep({.revision = state().revision}));
  CHECK(problems() == "no backup covers data;");
}

TEST_CASE_METHOD(BackupWorld, "a mount's backup label beats the service's, on each node") {
  model::ServiceSpec wanted = database("stop", 2);
  wanted.task.container.mounts[0].volume.emplace().labels["skep.backup"] = "off";
  start(wanted);
  const std::vector<backup::Target> found = backup::targets(store());
  REQUIRE(found.size() == 2);
  CHECK(found[1].method == "off");
  CHECK(problems().empty());
}

TEST_CASE_METHOD(BackupWorld, "a backup label that saves nothing is a problem") {
  model::ServiceSpec wanted = database("pause");
  SECTION("a bind mount") {
    wanted.task.container.mounts = {{model::MountType::bind, "/srv/db", "/data"},
                                    {model::MountType::bind, "/run/db.sock", "/db.sock"}};
    start(wanted);
    CHECK(problems() == "no backup covers /srv/db;");
  }
  SECTION("only the image's volume") {
    wanted.task.container.mounts.clear();
    start(wanted);
    CHECK(problems() == "no backup covers service db (it has no named volume);");
  }
}

TEST_CASE_METHOD(BackupWorld, "a backup covers a global service's volume on a drained node") {
  model::ServiceSpec wanted = database("pause");
  wanted.mode = model::Global();
  start(wanted);
  REQUIRE(set_availability(1, model::NodeAvailability::drain));
  settle();
  CHECK(backup::targets(store()).at(1).node == node(1));
  CHECK(backup::targets(store()).at(1).replicas.empty());
}

TEST_CASE_METHOD(BackupWorld, "a backup pauses an older task in which its command may not run") {
  model::ServiceSpec wanted = database("exec:sync", 2);
  wanted.task.container.capability_add = {"CAP_SYS_ADMIN"};
  REQUIRE(update(start(wanted), database("exec:sync", 2)));
  const std::vector<backup::Target> found = backup::targets(store());
  const auto paused = std::ranges::find(found, "pause", &backup::Target::method);
  REQUIRE(paused != found.end());
  for (const auto& [task, command] : paused->commands)
    CHECK(store().spec_of(*store().task(task))->task.container.capability_add.empty());
}

TEST_CASE_METHOD(BackupWorld, "a volume with neither a task nor a claim may be a share to save") {
  start(database("pause", 0));
  CHECK_FALSE(backup::targets(store()).at(0).is_local);
}

TEST_CASE_METHOD(BackupWorld, "a task waits for a lease on the volume that its image declares") {
  model::ServiceSpec wanted = spec("db", 1);
  wanted.labels["skep.anonymous-volumes"] = "keep";
  const std::string name = model::anonymous_volume_name("db.1.anon", "/data");
  lease({.volumes = {name}, .node = node(0), .stops_users = true});
  CHECK(running(start(wanted)) == 0);
}

TEST_CASE_METHOD(BackupWorld, "an unfinished restore outlasts its job and its leader") {
  model::ServiceSpec wanted = database("pause");
  std::string name = "data";
  SECTION("a plain name") {}
  SECTION("a name that depends on the node") {
    wanted.task.container.mounts[0].source = "data-{{.Node.ID}}";
    name = "data-" + node(0).str();
  }
  REQUIRE(set_availability(1, model::NodeAvailability::pause));
  const model::ServiceId id = start(wanted);
  const model::VolumeLeaseId mark = lease({.volumes = {name, "wal"}, .lasting = true});
  CHECK(lease({.volumes = {name, "wal"}, .lasting = true}) == mark);
  lease({.volumes = {name}, .node = node(0), .stops_users = true, .writes = true});
  settle();
  forget_and_replan();
  settle();
  CHECK(running(id) == 0);
  CHECK(running(start("web", 1)) == 1);
  CHECK(problems() == "a restore is unfinished;");
  REQUIRE(ask(planner::end_volume_lease, mark, model::NodeId()));
  settle();
  CHECK(running(id) == 1);
}

TEST_CASE_METHOD(BackupWorld, "a backup covers a volume on a node that its service has left") {
  model::ServiceSpec wanted = database("pause", 2);
  model::ServiceId id;
  SECTION("because of a constraint") {
    wanted.mode = model::Global();
    id = start(wanted);
    wanted.task.placement.emplace().constraints = {"node.hostname==node1"};
  }
  SECTION("because it was scaled down") {
    wanted.task.container.mounts[0].source =
        GENERATE(as<std::string>(), "data", "data-{{.Node.ID}}");
    id = start(wanted);
    wanted.mode = model::Replicated{1};
  }
  REQUIRE(update(id, wanted));
  settle();
  const std::vector<backup::Target> found = backup::targets(store());
  REQUIRE(found.size() == 2);
  CHECK(found[0].replicas.size() + found[1].replicas.size() == 1);
  CHECK(found[0].method + found[1].method == "pausepause");
}

TEST_CASE_METHOD(BackupWorld, "a global service's label spares another's volume of the same name") {
  model::ServiceSpec each = database("stop"), other = database("live");
  each.mode = model::Global();
  each.task.placement.emplace().constraints = {"node.hostname==node1"};
  other.name = "other";
  other.task.placement.emplace().constraints = {"node.hostname==node2"};
  start(each);
  start(other);
  CHECK(backup::targets(store()).at(1).method == "live");
}

TEST_CASE("a retention that could keep no backup is refused") {
  for (const char* keep : {"", "daily", "daily=0", "daily=-1", "tag=1", "last=1,", "=1"})
    CHECK_FALSE(backup::validate({.location = "/backups", .keep = keep}));
  CHECK(backup::validate({.location = "/backups", .keep = "last=1,yearly=10"}));
}

}  // namespace
}  // namespace skep::test
