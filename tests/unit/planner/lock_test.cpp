// The cluster row has an unlock key if and only if autolock is on.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "tests/unit/planner/world.hpp"

using namespace skep;
using skep::test::World;

namespace {

Status update_lock(World& world, bool lock, std::optional<std::string> key) {
  return world.ask([&](store::Draft& draft) {
    const store::Row<model::Cluster> row = world.store().cluster();
    model::ClusterSpec spec = row->spec;
    spec.auto_lock_managers = lock;
    requests::TrustChange change;
    change.unlock_key = std::move(key);
    return requests::update_cluster(draft, row->meta.version, spec, change);
  });
}

std::string key_of(World& world) {
  return world.store().cluster()->unlock_key;
}

}  // namespace

TEST_CASE(
    "the unlock key is set with autolock, changes on rotation, and is cleared with autolock") {
  World world(1);
  world.ask([&](store::Draft& draft) { draft.put(model::Cluster{.id = {{1, 1}}}); });
  REQUIRE(update_lock(world, false, "of no meaning"));
  CHECK(key_of(world).empty());
  CHECK(update_lock(world, true, std::nullopt).error().kind == ErrorKind::invalid);
  CHECK_FALSE(world.store().cluster()->spec.auto_lock_managers);
  REQUIRE(update_lock(world, true, "one"));
  CHECK(key_of(world) == "one");
  REQUIRE(update_lock(world, true, std::nullopt));
  CHECK(key_of(world) == "one");
  REQUIRE(update_lock(world, true, "two"));
  CHECK(key_of(world) == "two");
  REQUIRE(update_lock(world, false, std::nullopt));
  CHECK(key_of(world).empty());
}
