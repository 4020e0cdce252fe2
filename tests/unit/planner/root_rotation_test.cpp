// A root rotation completes only when every node has a certificate from the new root.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "tests/unit/planner/world.hpp"

using namespace skep;
using skep::test::World;

namespace {

const model::Issuer kNewIssuer{"name", "new key"};

const model::RootRotation kToRootB{"B.", "key", "crossed", kNewIssuer, "worker B", "manager B"};

// A cluster that has begun to rotate from root A to root B.
struct RotatingWorld : World {
  explicit RotatingWorld(size_t count) : World(count) {
    edit(store().cluster()->id, [](model::Cluster& row) { row.ca_certificate_pem = "A."; });
    rotate(kToRootB);
  }
  void rotate(const model::RootRotation& rotation) {
    const auto row = store().cluster();
    const requests::TrustChange change{.rotation = rotation, .cross_signed_by = "A."};
    REQUIRE(ask(requests::update_cluster, row->meta.version, row->spec, change));
  }
  void trusts(size_t index, const model::Issuer& issuer) {
    REQUIRE(ask(requests::node_trusts, node(index), model::NodeTrust{"A.B.", issuer}));
  }
  bool rotating() const { return store().cluster()->root_rotation.has_value(); }
};

}  // namespace

TEST_CASE("the new root takes over with the last node's certificate") {
  RotatingWorld world(3);
  world.trusts(0, kNewIssuer);
  world.trusts(1, kNewIssuer);
  world.trusts(2, {"name", "old key"});
  CHECK(world.rotating());
  world.trusts(2, kNewIssuer);
  CHECK_FALSE(world.rotating());
  CHECK(world.store().cluster()->ca_certificate_pem == "B.");
  CHECK(world.store().cluster()->worker_token == "worker B");
}

// The change's tokens are for the old root, so no node could join with them.
TEST_CASE("a trust change prepared before the root changed is a conflict") {
  RotatingWorld world(1);
  const store::Row<model::Cluster> seen = world.store().cluster();
  world.trusts(0, kNewIssuer);
  REQUIRE_FALSE(world.rotating());
  const requests::TrustChange change{.worker_token = "for root A"};
  const Status late = world.ask(requests::update_cluster, seen->meta.version, seen->spec, change);
  REQUIRE_FALSE(late);
  CHECK(late.error().message == "update out of sequence");
}

TEST_CASE("a down node blocks the rotation until it returns or is removed") {
  RotatingWorld world(2);
  world.trusts(0, kNewIssuer);
  world.ask(requests::node_left, world.node(1));
  CHECK(world.rotating());
  REQUIRE(world.ask(requests::remove_node, world.node(1), false, model::WallTime{1}));
  CHECK_FALSE(world.rotating());
}

TEST_CASE("a second rotation recounts the nodes") {
  RotatingWorld world(1);
  model::RootRotation other = kToRootB;
  other.certificate_pem = "C.";
  other.issuer = {"name", "newest key"};
  world.rotate(other);
  world.trusts(0, kNewIssuer);
  CHECK(world.rotating());
  world.trusts(0, other.issuer);
  CHECK(world.store().cluster()->ca_certificate_pem == "C.");
}

TEST_CASE("a joiner signed by the new root doesn't block the rotation") {
  RotatingWorld world(1);
  world.ask([&](store::Draft& draft) {
    requests::admit_node(draft, {{9, 9}}, model::NodeRole::worker, model::NodeAvailability::active,
                         {1}, kNewIssuer);
  });
  world.trusts(0, kNewIssuer);
  CHECK_FALSE(world.rotating());
}

TEST_CASE("a node stays blocked until its last certificate expires") {
  World world(2);
  const model::WallTime late{5'000'000'000'000'000'000};
  world.ask(
      [&](store::Draft& draft) { return requests::node_renewed(draft, world.node(1), late); });
  world.ask([&](store::Draft& draft) { return requests::node_renewed(draft, world.node(1), {7}); });
  REQUIRE(world.ask(requests::remove_node, world.node(1), true, model::WallTime{1}));
  const auto blocked = world.store().get(model::RemovedNodeId{world.node(1).bits});
  REQUIRE(blocked);
  CHECK(blocked->until == late);
}

TEST_CASE("an oversized trust report is refused") {
  World world(1);
  const Status refused = world.ask([&](store::Draft& draft) {
    return requests::node_trusts(draft, world.node(0), {std::string(100'000, 'x'), kNewIssuer});
  });
  REQUIRE_FALSE(refused);
  CHECK(refused.error().kind == ErrorKind::too_large);
}
