// The feature level rises when the last manager is upgraded. Requests that need a higher level name
// the managers that block it.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/feature_level.hpp"

#include <catch2/catch.hpp>

#include "core/status/status.hpp"
#include "tests/unit/planner/world.hpp"

using namespace skep;
using model::FeatureLevel;
using skep::test::World;

namespace {

constexpr FeatureLevel kOld = FeatureLevel::failover;
// Invented: see tests/support/fakes/next_level.cpp.
const FeatureLevel kNew = model::kNewestFeatureLevel;

// Simulates a cluster created by this release. Node 0 is already a manager.
void begin_old(World& world) {
  world.ask([&](store::Draft& draft) {
    model::Cluster cluster = *draft.cluster();
    cluster.feature_level = kOld;
    draft.put(std::move(cluster));
    for (size_t i = 0; i < world.nodes(); ++i) {
      model::Node node = *draft.node(world.node(i));
      node.description.feature_level = kOld;
      draft.put(std::move(node));
    }
  });
}

// Simulates a node's session after its skepd restarts.
void runs(World& world, size_t node, FeatureLevel level) {
  world.ask([&](store::Draft& draft) {
    model::NodeDescription description;
    description.hostname = "host-" + std::to_string(node);
    description.feature_level = level;
    return requests::node_ready(draft, world.node(node), description, "10.0.0.1");
  });
}

void set_role(World& world, size_t node, model::NodeRole role) {
  world.edit(world.node(node), [&](model::Node& row) { row.spec.role = row.role = role; });
}

FeatureLevel level(const World& world) {
  return world.store().cluster()->feature_level;
}

}  // namespace

TEST_CASE("a new cluster begins with the newest level") {
  World world(1);
  CHECK(level(world) == model::kNewestFeatureLevel);
  CHECK(requests::needs_level(world.store(), model::kNewestFeatureLevel, "this"));
}

TEST_CASE("a held level outlasts other updates, shows in the status, and rises at its release") {
  World world(1);
  begin_old(world);
  const auto hold = [&](std::optional<bool> wanted) {
    world.ask([&](store::Draft& draft) {
      model::ClusterSpec spec = draft.cluster()->spec;
      spec.hold_feature_level = wanted;
      return requests::update_cluster(draft, draft.cluster()->meta.version, spec, {});
    });
  };
  const auto warnings = [&] {
    return std::ranges::count(status::assess(world.store(), {}).problems, status::Check::updates,
                              &status::Problem::check);
  };
  hold(true);
  runs(world, 0, kNew);
  hold(std::nullopt);
  CHECK(level(world) == kOld);
  CHECK(warnings() == 1);
  CHECK_THAT(requests::needs_level(world.store(), kNew, "this").error().message,
             Catch::Contains("skep machine upgrade"));
  hold(false);
  CHECK(level(world) == kNew);
  CHECK(warnings() == 0);
}

TEST_CASE("the level rises in the entry that records the last manager's upgrade") {
  World world(4);
  begin_old(world);
  set_role(world, 1, model::NodeRole::manager);
  set_role(world, 2, model::NodeRole::manager);
  runs(world, 0, kNew);
  runs(world, 1, kNew);
  CHECK(level(world) == kOld);
  const Status refused = requests::needs_level(world.store(), kNew, "this");
  REQUIRE_FALSE(refused);
  CHECK(refused.error().kind == ErrorKind::precondition);
  CHECK(refused.error().message.starts_with(
      "this needs all managers to run skep 1.2 or newer; node "));
  CHECK(refused.error().message.ends_with(" doesn't yet"));
  const uint64_t before = world.entries();
  runs(world, 2, kNew);  // node 3 is a worker and doesn't count
  CHECK(world.entries() == before + 1);
  CHECK(level(world) == kNew);
  CHECK(requests::needs_level(world.store(), kNew, "this"));
}

TEST_CASE("a refusal names every manager that is too old") {
  World world(2);
  begin_old(world);
  set_role(world, 1, model::NodeRole::manager);
  runs(world, 0, kOld);
  runs(world, 1, kOld);
  CHECK(requests::needs_level(world.store(), kNew, "this").error().message ==
        "this needs all managers to run skep 1.2 or newer; node host-0, node host-1 don't yet");
}

TEST_CASE("an old manager that is down holds the level back until it is demoted") {
  World world(2);
  begin_old(world);
  set_role(world, 1, model::NodeRole::manager);
  world.lose(1);
  runs(world, 0, kNew);
  CHECK(level(world) == kOld);
  set_role(world, 1, model::NodeRole::worker);
  CHECK(level(world) == kNew);
}

TEST_CASE("the level never falls, and a node below it can't become a manager") {
  World world(2);
  runs(world, 0, kOld);
  CHECK(level(world) == model::kNewestFeatureLevel);
  CHECK(requests::can_manage(world.store(), model::kNewestFeatureLevel, "node b"));
  CHECK(requests::can_manage(world.store(), kOld, "node b").error().message ==
        "node b can't be a manager of this cluster: its skep is too old to read what the managers "
        "write; upgrade it to 1.2 or newer first");
}

TEST_CASE("a new setting waits for the managers' upgrade, and each task for its node's") {
  World world(2);
  begin_old(world);
  model::ServiceSpec spec = World::spec("monitor", 1);
  spec.mode = model::Global();
  spec.labels["next-level"] = "yes";
  CHECK(world.add_service(spec).error().message.starts_with(
      "the label next-level needs all managers to run skep 1.2"));
  runs(world, 0, kNew);
  const model::ServiceId monitor = world.add_service(spec).value();
  CHECK(world.tasks(monitor).at(1)->status.conditions.has(model::ConditionKind::fits_no_node));
  CHECK(world.tasks(monitor).at(1)->status.error() ==
        "no suitable node (skep is too old on 1 node)");
  runs(world, 1, kNew);
  CHECK(world.spread(monitor).size() == 2);
}

TEST_CASE("a new leader recounts the managers") {
  World world(2);
  begin_old(world);
  set_role(world, 1, model::NodeRole::manager);
  runs(world, 0, kNew);
  world.forget_and_replan();
  CHECK(level(world) == kOld);
  runs(world, 1, kNew);
  CHECK(level(world) == kNew);
}

TEST_CASE("an update can add a new setting once every manager reads it") {
  World world(2);
  begin_old(world);
  runs(world, 0, kOld);
  const model::ServiceId web = world.create("web", 1);
  model::ServiceSpec spec = World::spec("web", 2);
  spec.labels["next-level"] = "yes";
  const Status refused = world.update(web, spec);
  REQUIRE_FALSE(refused);
  CHECK(refused.error().kind == ErrorKind::precondition);
  CHECK(refused.error().message.find("host-0") != std::string::npos);
  CHECK(world.scale(web, 2));
  CHECK(world.tasks(web).size() == 2);
  runs(world, 0, kNew);
  CHECK(world.update(web, spec));
}
