// Claims across removed services and nodes that join again. tests/script/volumes has the
// rules for one service.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/module.hpp"

#include <catch2/catch.hpp>

#include "core/data/changes.hpp"
#include "core/requests/volume_requests.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::test {
namespace {

struct ClaimsWorld : World {
  using Names = std::set<std::string>;

  // Only the second node takes tasks.
  ClaimsWorld() : World(2) { REQUIRE(set_availability(0, model::NodeAvailability::pause)); }

  model::ServiceId run(const std::string& name) {
    model::ServiceSpec wanted = spec(name, 1);
    wanted.task.container.mounts = {{model::MountType::volume, "data", "/data"}};
    return start(wanted);
  }
  void remove(model::ServiceId id) {
    REQUIRE(ask(requests::remove_service, id));
    agents_obey();
  }
  void describe(size_t index, const std::string& hostname) {
    model::NodeDescription description = store().node(node(index))->description;
    description.hostname = hostname;
    REQUIRE(ask(requests::node_describes, node(index), description));
  }
  static Names claims(const store::View& view) {
    Names all;
    view.each<model::VolumeClaim>([&](const auto& claim) {
      all.insert(claim->service + "@" + data::place_of(view, *claim).hostname);
    });
    return all;
  }
};

TEST_CASE_METHOD(ClaimsWorld, "a service that is created again finds its volume") {
  remove(run("db"));
  REQUIRE(set_availability(0, model::NodeAvailability::active));
  CHECK(tasks(run("db")).at(0)->node == node(1));
}

TEST_CASE_METHOD(
    ClaimsWorld,
    "a node that joins again gets its slot back, and an older one of its name doesn't") {
  const model::ServiceId db = run("db");
  REQUIRE(set_availability(0, model::NodeAvailability::active));
  REQUIRE(ask(requests::remove_node, node(1), /*force=*/true, now()));
  describe(0, "node2");
  pass(std::chrono::minutes(1));
  join();
  agents_obey();
  CHECK(running(db) == 0);
  describe(0, "node1");
  describe(2, "node2");
  CHECK(spread(db)[2] == 1);
}

TEST_CASE_METHOD(ClaimsWorld, "a claim ends when its node finds that the volume is a share") {
  const store::Row<model::Task> task = tasks(run("db")).at(0);
  CHECK(claims(store()) == Names{"db@node2"});

  model::TaskStatus status = task->status;
  status.nonlocal_volumes = {"data", "more than it has mounts"};
  report_status(*task, status);
  CHECK(claims(store()).empty());
  CHECK(store().task(task->id)->status.nonlocal_volumes.size() == 1);
}

TEST_CASE("the claims of many tasks with many volumes are written in several batches") {
  World world(1, planner::kBatchReads);
  model::ServiceSpec wanted = World::spec("db", 30);
  wanted.labels["skep.volumes"] = "pin";
  for (int i = 0; i < 100; ++i) {
    const std::string name = "data" + std::to_string(i);
    wanted.task.container.mounts.push_back({model::MountType::volume, name, "/" + name});
  }
  const model::ServiceId db = world.create(wanted);
  world.finish();
  std::vector<requests::StatusReport> reports;
  for (const auto& task : world.tasks(db))
    reports.push_back({task->id, {model::TaskState::running}});
  world.ask(requests::report_status, world.node(0), reports, world.now());
  const auto claim_count = [&] {
    size_t count = 0;
    world.store().each<model::VolumeClaim>([&](const auto&) { ++count; });
    return count;
  };
  CHECK(claim_count() < 2000);
  world.finish();
  CHECK(claim_count() == 3000);
}

TEST_CASE_METHOD(ClaimsWorld, "only the oldest unused claims are dropped") {
  run("used");
  for (const char* name : {"a", "b", "c"}) remove(run(name));
  store::Draft draft(store());
  const auto claims_module = planner::make_volume_claims(2);
  claims_module->start(draft);
  planner::Batch batch;
  claims_module->decide(draft, now(), batch);
  CHECK(claims(draft) == Names{"used@node2", "b@node2", "c@node2"});
}

TEST_CASE_METHOD(ClaimsWorld, "a volume can be claimed by host name, for one machine only") {
  store::Draft draft(store());
  const auto claim_on = [&](const char* hostname) {
    return message_of(data::claim_at(
        draft, {.service = "db", .slot = 1, .volume = "data", .place = {.hostname = hostname}},
        ids(), now()));
  };
  CHECK(claim_on("").ends_with("need 1 to 255 characters each"));
  CHECK(claim_on("node2") == "");
  CHECK(claim_on("node2") == "");
  CHECK(claim_on("node1") == "volume data is on node2");
  CHECK(claims(draft) == Names{"db@node2"});
}

TEST_CASE_METHOD(ClaimsWorld, "a cluster volume can't be removed during its backup") {
  store::Draft draft(store());
  const model::VolumeId id{{1, 1}};
  draft.put(model::ClusterVolume{.id = id, .state = model::StorageState::ready});
  draft.put(model::Operation{.id = {{2, 1}}, .purpose = "a backup", .cluster_volume = id});
  const model::VolumeChange removal{.kind = model::VolumeChange::Kind::remove, .volume = id};
  CHECK_THAT(message_of(requests::change_volume(draft, removal, ids(), now())),
             Catch::EndsWith("it is in use by a backup"));
}

TEST_CASE_METHOD(ClaimsWorld, "a task waits for a disk that a standalone container has mounted") {
  edit(node(0), [](model::Node& row) { row.description.standalone_volumes = {"data"}; });
  edit(node(1), [](model::Node& row) {
    row.description.plugins.push_back({"Volume", "disk"});
    row.description.cluster_drivers = {{.name = "disk", .single_node = true}};
  });
  model::Mount mount{model::MountType::volume, "data", "/data"};
  mount.volume.emplace().driver = model::VolumeDriverConfig{"disk", {}};
  model::ServiceSpec wanted = spec("db", 1);
  wanted.task.container.mounts = {mount};
  const model::ServiceId db = create(wanted);
  CHECK_THAT(tasks(db).at(0)->status.error(),
             Catch::Contains("a standalone container on node1 uses volume data"));
  edit(node(0), [](model::Node& row) { row.description.standalone_volumes.clear(); });
  CHECK(tasks(db).at(0)->node == node(1));
}

}  // namespace
}  // namespace skep::test
