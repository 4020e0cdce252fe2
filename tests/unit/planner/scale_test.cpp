// What an event costs, and what happens when a decision takes many batches. Costs are counted in
// batches, so these tests don't depend on the machine.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <random>

#include "tests/unit/planner/world.hpp"
#include "tests/unit/runner.hpp"

namespace skep::test {
namespace {

using namespace std::chrono_literals;
using model::TaskState;

constexpr size_t kShortBatch = 120;

// A batch has room for about twenty tasks, and each call runs only one batch.
struct StepwiseWorld : World {
  explicit StepwiseWorld(size_t count = 40) : World(count, kShortBatch) { finish(); }

  void settle() {
    for (uint64_t before = 0; std::exchange(before, entries()) != entries();) {
      finish();
      agents_obey();
    }
    finish();
  }
  model::ServiceId run(const model::ServiceSpec& wanted) {
    const model::ServiceId id = create(wanted);
    settle();
    return id;
  }
  size_t count(model::ServiceId id, TaskState state) const {
    return static_cast<size_t>(
        std::ranges::count(tasks(id), state, [](const auto& task) { return task->status.state; }));
  }
};

TEST_CASE(
    "a large service is created, halved and removed in steps, each time across a new leader") {
  StepwiseWorld world;
  const model::ServiceId web = world.create("web", 800);
  const auto interrupt = [&] {
    for (int batch = 0; batch < 9; ++batch) world.pass(1ms);
    REQUIRE(world.unfinished());
    world.plan_without_commit();
    world.settle();
  };
  CHECK(world.tasks(web).size() < 100);
  interrupt();
  CHECK(world.tasks(web).size() == 800);
  CHECK(world.tasks(web).back()->slot.number == 800);
  REQUIRE(world.scale(web, 400));
  interrupt();
  REQUIRE(world.spread(web).size() == 40);
  for (const auto& [node, tasks] : world.spread(web)) CHECK(tasks == 10);
  REQUIRE(world.remove(web));
  interrupt();
  CHECK(world.store().task_count() == 0);
}

TEST_CASE("a small service is placed in its own batch while large ones wait") {
  StepwiseWorld world;
  for (const char* name : {"a", "b", "c"}) world.create(name, 1000);
  CHECK(world.count(world.create("small", 3), TaskState::assigned) == 3);
  CHECK(world.unfinished());
}

TEST_CASE(
    "a failed task and a dead node fit into one short batch beside a thousand pending tasks") {
  StepwiseWorld world;
  const model::ServiceId web = world.run(World::spec("web", 200));
  model::ServiceSpec blocked = World::spec("blocked", 1000);
  blocked.task.placement.emplace().constraints = {"node.labels.gpu==yes"};
  world.run(blocked);
  world.report(*world.tasks(web).front(), TaskState::failed);
  CHECK_FALSE(world.unfinished());
  CHECK(world.count(web, TaskState::assigned) == 1);
  world.lose(7);
  CHECK_FALSE(world.unfinished());
  CHECK(world.count(web, TaskState::assigned) == 6);
}

TEST_CASE("pending tasks take all the room that becomes free, however many batches that needs") {
  StepwiseWorld world(2);
  model::ServiceSpec spec = World::spec("first", 800);
  spec.task.reservations.emplace().nano_cpus = 10'000'000;  // 400 fit on a node
  const model::ServiceId first = world.run(spec);
  spec.name = "second";
  const model::ServiceId second = world.run(spec);
  CHECK(world.running(second) == 0);
  REQUIRE(world.scale(first, 650));
  world.settle();
  CHECK(world.running(second) == 150);
  world.join();
  world.settle();
  CHECK(world.running(second) == 550);
}

TEST_CASE("the search in a pool chooses the node that a look at all nodes would") {
  World world(12);
  std::mt19937 random(1 + GENERATE(range(0u, skep::test::repeats(3))));
  const std::vector<model::ServiceId> services = {world.create("a", 0), world.create("b", 0),
                                                  world.create("c", 0)};
  for (int step = 0; step < 150; ++step) {
    const size_t other = 1 + random() % (world.nodes() - 1);
    REQUIRE(world.set_availability(other, random() % 4   ? model::NodeAvailability::active
                                          : random() % 2 ? model::NodeAvailability::pause
                                                         : model::NodeAvailability::drain));
    const model::ServiceId service = services[random() % 3];
    std::map<size_t, size_t> expected = world.spread(service), all;
    for (const model::ServiceId one : services) {
      for (const auto& [node, tasks] : world.spread(one)) all[node] += tasks;
    }
    std::set<std::tuple<size_t, size_t, size_t>> ranks;
    size_t replicas = 0;
    for (size_t node = 0; node < world.nodes(); ++node) {
      const size_t own = expected.contains(node) ? expected[node] : 0;
      replicas += own;
      if (world.store().node(world.node(node))->spec.availability ==
          model::NodeAvailability::active)
        ranks.emplace(own, all[node], node);
    }
    ++expected[std::get<2>(*ranks.begin())];
    REQUIRE(world.scale(service, replicas + 1));
    REQUIRE(world.spread(service) == expected);
  }
}

TEST_CASE("a step of an update of a thousand slots fits into one short batch", "[endurance]") {
  StepwiseWorld world;
  model::ServiceSpec spec = World::spec("web", 1000);
  spec.update.emplace().delay = 1min;
  const model::ServiceId web = world.run(spec);
  ++spec.task.force_update;
  REQUIRE(world.update(web, spec));
  world.settle();
  CHECK(world.tasks(web).size() == 1001);
  world.pass(1min);
  CHECK(world.count(web, TaskState::assigned) == 1);
  CHECK_FALSE(world.unfinished());

  INFO("and all the rest at once takes many");
  spec.update = {.parallelism = 0};
  REQUIRE(world.update(web, spec));
  world.settle();
  world.pass(1min);
  world.finish();
  CHECK(model::update_state_name(*world.store().service(web)->rollout) == "completed");
  CHECK(world.running(web) == 1000);
  CHECK(world.count(web, TaskState::shutdown) == 1000);
}

TEST_CASE("a job begins its next slot in one short batch, however many it has completed") {
  StepwiseWorld world;
  model::ServiceSpec spec = World::spec("job", 0);
  spec.mode = model::ReplicatedJob{1, 400};
  const model::ServiceId job = world.create(spec);
  for (size_t done = 0; done < 400; ++done) {
    REQUIRE(world.tasks(job).size() == done + 1);
    world.report(*world.tasks(job).back(), TaskState::complete);
  }
  CHECK(world.tasks(job).size() == 400);
}

TEST_CASE("a job isn't complete for its dependants while it has slots yet to be created") {
  StepwiseWorld world(200);
  model::ServiceSpec app = World::spec("app", 1);
  app.labels["skep.depends-on"] = "job:completed";
  const model::ServiceId waiting = world.create(app);
  for (const char* name : {"a", "b", "c"}) world.create(name, 500);  // these delay the job
  model::ServiceSpec spec = World::spec("job", 0);
  spec.mode = GENERATE(model::Mode(model::GlobalJob{}), model::Mode(model::ReplicatedJob{0, 200}));
  const model::ServiceId job = world.create(spec);
  for (int batch = 0; world.count(job, TaskState::complete) < 200; ++batch) {
    REQUIRE(batch < 1000);
    REQUIRE(world.store().service(waiting)->wait);
    world.ask([&](store::Draft& draft) {
      for (const auto& task : world.tasks(job)) {
        if (task->node)
          requests::report_status(draft, task->node, {{task->id, {TaskState::complete}}},
                                  world.now());
      }
    });
  }
  world.finish();
  CHECK_FALSE(world.store().service(waiting)->wait);
}

TEST_CASE("a large dependency is read in steps, and after that only where it changes") {
  StepwiseWorld world;
  const model::ServiceId db = world.create("db", 1000);
  world.finish();
  model::ServiceSpec spec = World::spec("app", 1);
  spec.labels["skep.depends-on"] = "db:healthy";
  const model::ServiceId app = world.create(spec);
  world.pass(1ms);
  CHECK(world.unfinished());
  world.finish();
  CHECK(world.store().service(app)->wait);
  world.report(*world.tasks(db).back(), TaskState::running);
  CHECK(world.count(app, TaskState::assigned) == 1);
}

TEST_CASE("a cluster volume takes a limited number of tasks, and those can still be updated",
          "[endurance]") {
  World world(1);
  world.ask([&](store::Draft& draft) {
    model::Node node = *draft.node(world.node(0));
    node.description.cluster_drivers = {{"share", "share"}};
    draft.put(node);
    draft.put(model::ClusterVolume{.id = {world.ids().next()},
                                   .spec = {.name = "data",
                                            .driver = "share",
                                            .scope = model::VolumeScope::multi,
                                            .sharing = model::VolumeSharing::all}});
  });
  world.regain(0);
  model::ServiceSpec spec = World::spec("web", 2001);
  spec.task.container.mounts = {{model::MountType::cluster, "data", "/data"}};
  const model::ServiceId web = world.create(spec);
  CHECK(world.tasks(web).back()->status.error() ==
        "volume data has reached its limit of 2000 tasks");
  ++spec.task.force_update;
  world.report(*world.tasks(web).front(), TaskState::running);
  spec.update = {.parallelism = 0};
  REQUIRE(world.update(web, spec));
  CHECK(world.tasks(web)[1]->slot.number == 1);
  CHECK(world.tasks(web)[1]->node == world.node(0));
}

TEST_CASE("more tasks than the managers can hold are refused with the limit, and fewer never are") {
  StepwiseWorld world(3);
  const auto refusal = [&](uint64_t replicas) {
    const auto made = world.add_service(World::spec("more", replicas));
    REQUIRE_FALSE(made);
    CHECK_FALSE(world.store().service_by_name("more"));
    return made.error().message;
  };
  const model::ServiceId a = world.create("a", 1'000'000);
  world.create("b", 999'999);
  CHECK(refusal(2) ==
        "with service more the cluster would have 2000001 tasks; the limit is 2000000");
  world.edit(world.node(0), [&](model::Node& node) { node.manager.emplace(); });
  CHECK(refusal(1).ends_with(
      "the limit is 1048576, because the manager node1 has 8192 MiB of memory"));
  CHECK(world.scale(a, 900'000));
  CHECK_FALSE(world.scale(a, 900'001));
}

// Regression: the few nodes that were left, or came back first, got all tasks.
TEST_CASE("in a wide outage tasks wait for their nodes, also at a new leader") {
  using Spread = std::map<size_t, size_t>;
  World world(4);
  const model::ServiceId web = world.create("web", 4);
  model::ServiceSpec spec = World::spec("urgent", 4);
  spec.labels["skep.node-loss-grace"] = "0s";
  const model::ServiceId urgent = world.start(spec);
  world.ask([&](store::Draft& draft) {
    for (size_t i = 1; i < 4; ++i)
      requests::node_silent(draft, world.node(i), world.now(), world.now() + 5min);
  });
  world.forget_and_replan();
  world.pass(4min);
  CHECK(world.spread(urgent) == Spread{{0, 4}});
  world.regain(1);
  CHECK(world.spread(web) == Spread{{0, 1}, {1, 1}, {2, 1}, {3, 1}});
  REQUIRE(world.set_availability(2, model::NodeAvailability::drain));
  CHECK(world.spread(web) == Spread{{0, 1}, {1, 2}, {3, 1}});
  world.pass(2min);
  CHECK(world.spread(web) == Spread{{0, 2}, {1, 2}});
}

TEST_CASE("in a wide outage an update doesn't move a replica away from its volume") {
  World world(2);
  model::ServiceSpec spec = World::spec("db", 2);
  spec.task.container.mounts = {
      {.type = model::MountType::volume, .source = "rows", .target = "/d"}};
  spec.labels["skep.volumes"] = "move";
  spec.update.emplace().parallelism = 0;
  const model::ServiceId db = world.start(spec);
  ++spec.task.force_update;
  REQUIRE(world.ask([&](store::Draft& draft) {
    requests::node_silent(draft, world.node(1), world.now(), world.now() + 5min);
    return requests::update_service(draft, db, draft.service(db)->meta.version, spec);
  }));
  const auto unplaced = [&] {
    return std::ranges::count_if(world.tasks(db), [](const auto& task) { return !task->node; });
  };
  world.pass(4min);
  CHECK(unplaced() == 1);
  world.pass(1min);
  CHECK(unplaced() == 0);
}

TEST_CASE("a node takes 10 000 tasks, and the next one waits for another node", "[endurance]") {
  World world(1);
  const model::ServiceId web = world.create("web", 10'001);
  CHECK(world.spread(web).at(0) == 10'000);
  world.join();
  CHECK(world.spread(web).at(1) == 1);
}

TEST_CASE("a removed node gets a row of its own, which expires") {
  World world(4);
  store::Draft draft(world.store());
  const auto has_row = [&](size_t node) {
    return draft.get(model::RemovedNodeId{world.node(node).bits}) != nullptr;
  };
  REQUIRE(requests::remove_node(draft, world.node(3), true, world.now()));
  REQUIRE(requests::remove_node(draft, world.node(2), true, world.now()));
  CHECK(has_row(3));
  REQUIRE(requests::remove_node(draft, world.node(1), true, world.now() + 48h));
  CHECK_FALSE(has_row(3));
  CHECK(has_row(1));
}

}  // namespace
}  // namespace skep::test
