// Tests the rows after forcing a new group with one manager.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/recovery.hpp"

#include <catch2/catch.hpp>

#include "tests/unit/planner/world.hpp"

using namespace skep;
using test::World;

namespace {

void make_manager(World& world, size_t index, uint64_t raft_id, model::NodeRole wanted) {
  world.edit(world.node(index), [&](model::Node& node) {
    node.spec.role = wanted;
    node.role = model::NodeRole::manager;
    node.manager = model::ManagerStatus{raft_id, "10.0.0.1:2377", model::Reachability::reachable};
  });
}

Status begin_anew(World& world, size_t index, uint64_t raft_id) {
  return world.ask([&](store::Draft& draft) -> Status {
    model::Node self = *draft.node(world.node(index));
    self.manager = model::ManagerStatus{raft_id, "10.0.0.9:2377", model::Reachability::unknown};
    return requests::recover_as_sole_manager(draft, std::move(self));
  });
}

}  // namespace

TEST_CASE("the survivor becomes the only manager, even if it was being demoted") {
  World world(4);
  const model::ServiceId web = world.create("web", 4);
  make_manager(world, 0, 1, model::NodeRole::manager);
  make_manager(world, 1, 2, model::NodeRole::manager);
  make_manager(world, 2, 3, model::NodeRole::worker);  // was being demoted when the rest was lost
  const auto before = world.tasks(web);
  REQUIRE(begin_anew(world, 2, 3));
  for (size_t index = 0; index < world.nodes(); ++index) {
    const store::Row<model::Node> node = world.store().node(world.node(index));
    INFO("node " << index);
    CHECK(node->manager.has_value() == (index == 2));
    const model::NodeRole role = index == 2 ? model::NodeRole::manager : model::NodeRole::worker;
    CHECK(node->spec.role == role);
    CHECK(node->role == role);
  }
  CHECK(world.store().node(world.node(2))->manager->address == "10.0.0.9:2377");
  CHECK(world.tasks(web) == before);  // no task moves
}

TEST_CASE("old raft ids are not reused, and the survivor is unblocked") {
  World world(2);
  make_manager(world, 0, 6, model::NodeRole::manager);
  world.ask([&](store::Draft& draft) {
    model::Cluster cluster = *draft.cluster();
    cluster.last_raft_id = 4;
    for (const model::IdBits id : {world.node(1).bits, model::IdBits{9, 9}})
      draft.put(model::RemovedNode{{id}, {}, world.now() + std::chrono::hours(1)});
    draft.put(std::move(cluster));
  });
  REQUIRE(begin_anew(world, 1, 5));
  const store::Row<model::Cluster> cluster = world.store().cluster();
  CHECK(cluster->last_raft_id == 6);
  CHECK_FALSE(world.store().get(model::RemovedNodeId{world.node(1).bits}));
  CHECK(world.store().get(model::RemovedNodeId{{9, 9}}));
}

TEST_CASE("a new group can't be forced without a cluster") {
  const store::Store empty;
  store::Draft draft(empty);
  model::Node self;
  self.id = model::NodeId{{1, 1}};
  self.manager = model::ManagerStatus{1, "", model::Reachability::unknown};
  const Status done = requests::recover_as_sole_manager(draft, self);
  REQUIRE_FALSE(done);
  CHECK(done.error().kind == ErrorKind::precondition);
  CHECK(draft.empty());
}
