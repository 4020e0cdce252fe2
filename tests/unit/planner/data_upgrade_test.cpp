// Between the first and the last manager's upgrade nothing writes data or claims, and no replica leaves its
// data. The last upgrade migrates the rows, and moves no task.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/data/check.hpp"
#include "core/data/where.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::test {
namespace {

class UpgradeWorld : public World {
 public:
  UpgradeWorld() : World(3) {}

  static model::ServiceSpec with_volume(const std::string& name, uint64_t replicas) {
    model::ServiceSpec made = spec(name, replicas);
    made.labels["skep.volumes"] = "pin";
    made.task.container.mounts = {{model::MountType::volume, name, "/data"}};
    return made;
  }

  // Gives all rows the form that skep 1.0 wrote.
  void become_old() {
    edit(node(0),
         [](model::Node& row) { row.description.feature_level = model::FeatureLevel::base; });
    ask([&](store::Draft& draft) {
      model::Cluster cluster = *draft.cluster();
      cluster.feature_level = model::FeatureLevel::base;
      draft.put(std::move(cluster));
      store().each<model::VolumeClaim>([&](const data::ClaimRow& stored) {
        model::VolumeClaim claim = *stored;
        claim.place = data::place_of(store(), claim);
        claim.data = {};
        draft.put_data(std::move(claim));
      });
      store().each_task([&](const store::Row<model::Task>& stored) {
        model::Task task = *stored;
        task.data.clear();
        draft.put(std::move(task));
      });
    });
    forget_and_replan();
    REQUIRE_FALSE(data::is_migrated(store()));
  }

  void upgrade() {
    edit(node(0),
         [](model::Node& row) { row.description.feature_level = model::kNewestFeatureLevel; });
  }

  size_t rows() const {
    size_t count = 0;
    store().each<model::Data>([&](const auto&) { ++count; });
    return count;
  }

  store::Row<model::Task> wanted(model::ServiceId service) const {
    const std::vector<store::Row<model::Task>> all = tasks(service);
    return *std::ranges::find_if(all, &model::Task::wanted);
  }
};

}  // namespace

TEST_CASE_METHOD(UpgradeWorld, "the migration gives each replica its own data, and moves no task") {
  const model::ServiceId id = start(with_volume("db", 3));
  become_old();
  const std::vector<store::Row<model::Task>> before = tasks(id);
  if (GENERATE(false, true)) forget_and_replan();
  upgrade();
  REQUIRE(data::is_migrated(store()));
  CHECK(message_of(data::check(store())).empty());
  CHECK(tasks(id) == before);
  CHECK(rows() == 3);
  for (const store::Row<model::Task>& task : before) {
    const data::ClaimRow claim = store().get(model::claim_id(*task, "db"));
    CHECK(claim->data == data::at(store(), task->node, "db")->id);
  }
}

TEST_CASE_METHOD(UpgradeWorld,
                 "during the upgrade a replica restarts on its data, and new data waits") {
  const model::ServiceId old = start(with_volume("db", 1));
  const model::NodeId home = wanted(old)->node;
  become_old();
  report(*wanted(old), model::TaskState::failed);
  const model::ServiceId added = create(with_volume("files", 1));
  settle();
  CHECK(wanted(old)->node == home);
  CHECK(running(old) == 1);
  REQUIRE(running(added) == 0);
  CHECK_THAT(wanted(added)->status.conditions.worst()->text,
             Catch::Contains("once the upgrade to 1.1 is finished"));
  CHECK(rows() == 1);
  upgrade();
  settle();
  CHECK(running(added) == 1);
  CHECK(store().get(model::claim_id(*wanted(added), "files")));
  CHECK(message_of(data::check(store())).empty());
}

}  // namespace skep::test
