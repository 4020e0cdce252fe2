// A root rotation completes only when every node has a certificate from the new root.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "tests/unit/planner/world.hpp"

using namespace skep;
using skep::test::World;

namespace {

const model::Issuer kNewIssuer{"name", "new key"};

void add_cluster(World& world) {
  world.ask([&](store::Draft& draft) {
    model::Cluster cluster;
    cluster.id = {{1, 1}};
    cluster.ca_certificate_pem = "A.";
    draft.put(cluster);
    return Status{};
  });
}

Status rotate(World& world, const model::RootRotation& rotation) {
  return world.ask([&](store::Draft& draft) {
    planner::TrustChange change;
    change.rotation = rotation;
    change.cross_signed_by = "A.";
    const store::Row<model::Cluster> row = world.store().cluster();
    return planner::update_cluster(draft, row->meta.version, row->spec, change);
  });
}

void trusts(World& world, size_t node, const model::Issuer& issuer) {
  const Status told = world.ask([&](store::Draft& draft) {
    return planner::node_trusts(draft, world.node(node), {"A.B.", issuer});
  });
  REQUIRE(told);
}

bool rotating(World& world) {
  return world.store().cluster()->root_rotation.has_value();
}

model::RootRotation rotation() {
  return {"B.", "key", "crossed", kNewIssuer, "worker B", "manager B"};
}

}  // namespace

TEST_CASE("the new root takes over with the last node's certificate") {
  World world(3);
  add_cluster(world);
  REQUIRE(rotate(world, rotation()));
  trusts(world, 0, kNewIssuer);
  trusts(world, 1, kNewIssuer);
  trusts(world, 2, {"name", "old key"});
  CHECK(rotating(world));
  trusts(world, 2, kNewIssuer);
  CHECK_FALSE(rotating(world));
  CHECK(world.store().cluster()->ca_certificate_pem == "B.");
  CHECK(world.store().cluster()->worker_token == "worker B");
}

// Its tokens are for the old root, so no node could join with them.
TEST_CASE("a trust change prepared before the root changed is a conflict") {
  World world(1);
  add_cluster(world);
  REQUIRE(rotate(world, rotation()));
  const store::Row<model::Cluster> seen = world.store().cluster();
  trusts(world, 0, kNewIssuer);
  REQUIRE_FALSE(rotating(world));
  const Status late = world.ask([&](store::Draft& draft) {
    planner::TrustChange change;
    change.worker_token = "for root A";
    return planner::update_cluster(draft, seen->meta.version, seen->spec, change);
  });
  REQUIRE_FALSE(late);
  CHECK(late.error().message == "update out of sequence");
}

TEST_CASE("a down node blocks the rotation until it returns or is removed") {
  World world(2);
  add_cluster(world);
  REQUIRE(rotate(world, rotation()));
  trusts(world, 0, kNewIssuer);
  world.ask([&](store::Draft& draft) {
    planner::node_left(draft, world.node(1));
    return Status{};
  });
  CHECK(rotating(world));
  const Status removed = world.ask(
      [&](store::Draft& draft) { return planner::remove_node(draft, world.node(1), false, {1}); });
  REQUIRE(removed);
  CHECK_FALSE(rotating(world));
}

TEST_CASE("a second rotation recounts the nodes") {
  World world(1);
  add_cluster(world);
  REQUIRE(rotate(world, rotation()));
  model::RootRotation other = rotation();
  other.certificate_pem = "C.";
  other.issuer = {"name", "newest key"};
  REQUIRE(rotate(world, other));
  trusts(world, 0, kNewIssuer);
  CHECK(rotating(world));
  trusts(world, 0, other.issuer);
  CHECK(world.store().cluster()->ca_certificate_pem == "C.");
}

TEST_CASE("a joiner signed by the new root doesn't block the rotation") {
  World world(1);
  add_cluster(world);
  REQUIRE(rotate(world, rotation()));
  world.ask([&](store::Draft& draft) {
    planner::admit_node(draft, {{9, 9}}, model::NodeRole::worker, model::NodeAvailability::active,
                        {1}, kNewIssuer);
    return Status{};
  });
  trusts(world, 0, kNewIssuer);
  CHECK_FALSE(rotating(world));
}

TEST_CASE("a node stays blocked until its last certificate expires") {
  World world(2);
  add_cluster(world);
  const model::WallTime late{5'000'000'000'000'000'000};
  world.ask([&](store::Draft& draft) { return planner::node_renewed(draft, world.node(1), late); });
  world.ask([&](store::Draft& draft) { return planner::node_renewed(draft, world.node(1), {7}); });
  const Status removed = world.ask(
      [&](store::Draft& draft) { return planner::remove_node(draft, world.node(1), true, {1}); });
  REQUIRE(removed);
  const auto blocked = world.store().get(model::RemovedNodeId{world.node(1).bits});
  REQUIRE(blocked);
  CHECK(blocked->until == late);
}

TEST_CASE("an oversized trust report is refused") {
  World world(1);
  add_cluster(world);
  const Status refused = world.ask([&](store::Draft& draft) {
    return planner::node_trusts(draft, world.node(0), {std::string(100'000, 'x'), kNewIssuer});
  });
  REQUIRE_FALSE(refused);
  CHECK(refused.error().kind == ErrorKind::too_large);
}
