// Tests that batches and limits count a task by the weight of its spec.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/requests/file_requests.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::test {
namespace {

model::ServiceSpec heavy_spec(uint64_t replicas) {
  model::ServiceSpec spec = World::spec("heavy", replicas);
  spec.task.container.env = {"A=" + std::string(99 * 4096, 'x')};  // it weighs 100
  return spec;
}

TEST_CASE("a batch creates few heavy tasks, and a usual service does not wait for them") {
  World world(3, planner::kBatchReads);
  const model::ServiceId heavy = world.create(heavy_spec(200));
  CHECK(world.tasks(heavy).size() < 20);
  CHECK(world.spread(world.create("usual", 3)).size() == 3);
  world.finish();
  world.agents_obey();
  CHECK(world.running(heavy) == 200);
}

TEST_CASE("a node takes a bounded weight of heavy tasks, and usual ones beside them") {
  World world(1);
  const model::ServiceId heavy = world.create(heavy_spec(200));
  const model::ServiceId usual = world.start("usual", 3);
  CHECK(world.running(heavy) == 102);
  CHECK(world.running(usual) == 3);
}

TEST_CASE("the cluster's limit of tasks counts their weight, also after a snapshot") {
  World world(1);
  CHECK_THAT(outcome(world.add_service(heavy_spec(30'000))), Catch::Contains("counts as 100"));
  const model::ServiceId heavy = world.create(heavy_spec(2));
  store::Store loaded;
  loaded.load(1, world.store().dump());
  CHECK(loaded.totals().slots() == 200);
  REQUIRE(world.remove(heavy));
  CHECK(world.store().totals().slots() == 0);
}

TEST_CASE("the tasks that share local volumes are bounded") {
  World world(1);
  model::ServiceSpec spec = World::spec("sharer", 60'000);
  spec.labels["skep.volumes"] = "share";
  spec.task.container.mounts = {{model::MountType::volume, "data", "/data"}};
  CHECK_THAT(outcome(world.add_service(spec)), Catch::Contains("would share local volumes"));
}

TEST_CASE("large labels count towards the cluster's subnets, until their network is removed") {
  World world(1);
  const auto add = [&](int number) {
    return world.add_network(model::NetworkSpec{.name = "n" + std::to_string(number),
                                                .labels = {{"a", std::string(63 << 10, 'x')}}});
  };
  for (int number = 0; number < 256; ++number) REQUIRE(add(number));
  CHECK_THAT(outcome(add(256)), Catch::Contains("remove a network"));
  REQUIRE(world.remove(world.store().network_by_name("n0")->id));
  CHECK(add(256));
}

TEST_CASE("services can't publish all source ports of the nodes") {
  World world(1);
  const auto publish = [&](int first) {
    model::ServiceSpec spec = World::attached("s" + std::to_string(first), 0, {});
    for (int port = first; port < first + 4000; ++port)
      spec.endpoint->ports.push_back({.target = 80, .published = static_cast<uint16_t>(port)});
    return outcome(world.add_service(spec));
  };
  CHECK(publish(40'000) == "ok");
  CHECK(publish(44'000) == "ok");
  CHECK_THAT(publish(48'000), Catch::Contains("publish fewer"));
  CHECK(publish(10'000) == "ok");
}

TEST_CASE("the stored bytes include old specs, also after a snapshot, until they are dropped") {
  World world(1);
  const model::ServiceId heavy = world.create(heavy_spec(0));
  for (int round = 0; round < 3; ++round) REQUIRE(world.update(heavy, heavy_spec(0)));
  CHECK(world.store().totals().stored_bytes / (99 * 4096) == 2);
  store::Store loaded;
  loaded.load(1, world.store().dump());
  CHECK(loaded.totals().stored_bytes == world.store().totals().stored_bytes);
  REQUIRE(world.remove(heavy));
  CHECK(world.store().totals().stored_bytes == 0);
}

TEST_CASE("a cluster that stores too much refuses growth, but neither shrinking nor removal") {
  World world(1);
  const auto set_memory_mib = [&](int64_t size) {
    world.edit(world.node(0), [&](model::Node& node) {
      node.manager.emplace();
      node.description.resources.memory_bytes = size << 20;
    });
  };
  std::vector<model::ConfigId> configs;
  const auto add_config = [&](store::Draft& draft) {
    const model::FileSpec spec{
        "c" + std::to_string(configs.size()), {}, std::string(1'000'000, 'x'), ""};
    const auto id = requests::create_file<model::Config>(draft, spec, world.ids());
    if (id) configs.push_back(*id);
    return id;
  };
  const model::ServiceId service = world.create("heavy", 2);
  set_memory_mib(2048);
  while (world.ask(add_config)) REQUIRE(configs.size() < 140);
  CHECK_THAT(outcome(world.add_service(World::spec("new", 0))), Catch::Contains("128 MiB"));
  CHECK_FALSE(world.update(service, heavy_spec(2)));
  CHECK(world.scale(service, 3));
  CHECK(world.roll_back(service));

  set_memory_mib(1024);  // now it stores twice the limit
  CHECK_FALSE(world.scale(service, 3));
  CHECK(world.scale(service, 1));
  CHECK(world.remove(service));
  for (const model::ConfigId id : configs)
    REQUIRE(world.ask(requests::remove_file<model::Config>, id));
  CHECK(world.ask(add_config));
}

}  // namespace
}  // namespace skep::test
