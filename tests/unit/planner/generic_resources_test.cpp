// Generic resources: how nodes declare them, and that the planner gives no unit to two running
// tasks.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/generic_resources.hpp"

#include <algorithm>
#include <catch2/catch.hpp>

#include "tests/unit/planner/world.hpp"

namespace skep::test {
namespace {

using Shares = std::vector<std::string>;

void declare_resources(World& world, const std::vector<std::string>& words) {
  world.edit(world.node(0), [&](model::Node& node) {
    node.description.resources.generic = model::parse_node_resources(words).value();
  });
}

model::ServiceSpec reserving(const std::string& name, uint64_t replicas, int64_t gpus) {
  model::ServiceSpec spec = World::spec(name, replicas);
  spec.task.reservations = model::Resources{.generic = {{"gpu", gpus}}};
  return spec;
}

// What each live task was given, or why it waits. Sorted.
Shares shares_of(const World& world, model::ServiceId service) {
  Shares shares;
  for (const auto& task : world.tasks(service)) {
    if (task->ended()) continue;
    const Shares variables = model::resource_variables(task->generic_resources);
    std::string text = variables.empty() ? task->status.error() : variables.front();
    if (text.starts_with("DOCKER_RESOURCE_GPU=")) text.erase(0, text.find('=') + 1);
    shares.push_back(task->desired == model::TaskState::ready ? text + " held" : text);
  }
  std::ranges::sort(shares);
  return shares;
}

const std::string kTooFew = "no suitable node (insufficient resources on 1 node)";

TEST_CASE("a node's only number of a kind is a count, and any other value is a name") {
  CHECK(model::parse_node_resources({"ssd=3", "gpu=0", "gpu=1", "key=7a"}).value() ==
        model::GenericResources{{"ssd", 3}, {"gpu", 1, "0"}, {"gpu", 1, "1"}, {"key", 1, "7a"}});
  for (const char* bad : {"gpu", "=1", "gpu=", "gpu=-1", "gpu=a,b", "gpu=99999999999999999999"}) {
    CHECK_FALSE(model::parse_node_resources({bad}));
  }
  CHECK_FALSE(model::parse_node_resources({"gpu=a", "gpu=a"}));
}

TEST_CASE("a service reserves each number and each named unit once") {
  CHECK(model::validate_generic_reservations({{"gpu", 0}, {"ssd", 2}}));
  CHECK(model::validate_generic_reservations({{"gpu", 1}, {"gpu", 1, "a"}}));
  CHECK_FALSE(model::validate_generic_reservations({{"gpu", 1, "a"}, {"gpu", 1, "a"}}));
  CHECK_FALSE(model::validate_generic_reservations({{"gpu", 1, "a,b"}}));
  CHECK_FALSE(model::validate_generic_reservations({{"gpu", -1}}));
  CHECK_FALSE(model::validate_generic_reservations({{"gpu", 1}, {"gpu", 1}}));
  CHECK_FALSE(model::validate_generic_reservations({{"", 1}}));
}

TEST_CASE("a named unit is given once, also by a new leader, until its task has ended") {
  World world(1);
  declare_resources(world, {"gpu=a", "gpu=b", "gpu=c"});
  const model::ServiceId first = world.start(reserving("first", 1, 2));
  world.forget_and_replan();
  const model::ServiceId second = world.create(reserving("second", 2, 1));
  CHECK(shares_of(world, first) == Shares{"a,b"});
  CHECK(shares_of(world, second) == Shares{"c", kTooFew});
  REQUIRE(world.scale(first, 0));
  CHECK(shares_of(world, second) == Shares{"c", kTooFew});
  world.agents_obey();
  CHECK(shares_of(world, second) == Shares{"a", "c"});
}

TEST_CASE("counted units are given until none is left, and 0 asks only for the kind") {
  World world(1);
  const model::ServiceId none = world.create(reserving("none", 1, 0));
  CHECK(shares_of(world, none) == Shares{kTooFew});
  declare_resources(world, {"gpu=5"});
  CHECK(shares_of(world, none) == Shares{""});
  CHECK(shares_of(world, world.create(reserving("some", 3, 2))) == Shares{"2", "2", kTooFew});
}

TEST_CASE("start-first uses a free unit, or else waits for the old task's") {
  World world(1);
  const bool spare = GENERATE(true, false);
  declare_resources(world, spare ? Shares{"gpu=a", "gpu=b"} : Shares{"gpu=a"});
  model::ServiceSpec spec = reserving("web", 1, 1);
  spec.update.emplace().order = model::UpdateOrder::start_first;
  const model::ServiceId web = world.start(spec);
  spec.task.force_update = 1;
  REQUIRE(world.update(web, spec));
  world.forget_and_replan();
  CHECK(shares_of(world, web) == Shares{"a", spare ? "b" : "a held"});
  const model::ServiceId other = world.create(reserving("other", 1, 1));
  for (int step = 0; step < 4; ++step) world.agents_obey();
  CHECK(shares_of(world, web) == Shares{spare ? "b" : "a"});
  CHECK(shares_of(world, other) == Shares{spare ? std::string("a") : kTooFew});
}

TEST_CASE("only the task whose unit was withdrawn is rejected") {
  World world(1);
  declare_resources(world, {"gpu=a", "gpu=b"});
  const model::ServiceId web = world.start(reserving("web", 2, 1));
  declare_resources(world, {"gpu=b"});
  CHECK(world.running(web) == 1);
  CHECK(shares_of(world, web).front() == "b");
}

}  // namespace
}  // namespace skep::test
