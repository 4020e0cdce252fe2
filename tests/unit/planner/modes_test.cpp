// Global services and jobs beside other services and networks. The rules of each mode are in
// tests/script/modes.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "tests/unit/planner/world.hpp"

namespace skep::test {
namespace {

TEST_CASE("a global task and a job's task in slot 0 get addresses") {
  World world(2);
  REQUIRE(world.add_network("net"));
  model::ServiceSpec spec = World::attached("web", 1, {"net"});
  spec.mode = GENERATE(model::Mode(model::Global()), model::Mode(model::ReplicatedJob{2, 2}));
  const model::ServiceId service = world.create(spec);
  CHECK(world.store().service(service)->virtual_ips.size() == 1);
  REQUIRE(world.tasks(service).size() == 2);
  for (const auto& task : world.tasks(service)) {
    CHECK(task->addresses.size() == 1);
    CHECK(task->status.state == model::TaskState::assigned);
  }
}

TEST_CASE("on a new node a pinned task is placed before tasks that could run anywhere") {
  World world(1);
  REQUIRE(world.set_availability(0, model::NodeAvailability::drain));
  model::ServiceSpec spec = World::spec("web", 1);
  spec.task.reservations = model::Resources{.nano_cpus = 3'000'000'000};
  const model::ServiceId web = world.create(spec);
  spec.name = "monitor";
  spec.mode = model::Global();
  const model::ServiceId monitor = world.create(spec);
  world.join();
  CHECK(world.spread(web).empty());
  REQUIRE(world.spread(monitor).size() == 1);
  const model::Task task = *world.tasks(monitor).at(0);
  CHECK(model::task_name(task) == "monitor." + world.node(1).str() + "." + task.id.str());
}

TEST_CASE("a removed global service or job leaves no task, and a new node gets none") {
  World world(2);
  model::ServiceSpec spec = World::spec("web", 1);
  spec.mode = GENERATE(model::Mode(model::Global()), model::Mode(model::GlobalJob()));
  const model::ServiceId service = world.create(spec);
  world.report(*world.tasks(service).at(0), model::TaskState::complete);
  REQUIRE(world.remove(service));
  world.join();
  world.agents_obey();
  CHECK(world.tasks(service).empty());
}

}  // namespace
}  // namespace skep::test
