// Tests user-visible behaviour when services are created, scaled and moved, and nodes join and
// leave.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <limits>
#include <set>

#include "core/status/services.hpp"
#include "tests/unit/planner/world.hpp"

using namespace skep;
using namespace std::chrono_literals;
using model::NodeAvailability;
using model::TaskState;
using test::World;
using Spread = std::map<size_t, size_t>;

namespace {

store::Row<model::Task> wanted_in_slot(const World& world, model::ServiceId id, uint64_t slot) {
  for (const auto& task : world.store().tasks_of_slot(id, slot)) {
    if (task->desired <= TaskState::running) return task;
  }
  return nullptr;
}

}  // namespace

TEST_CASE("service create with its tasks and placements is one entry") {
  World world(3);
  const uint64_t before = world.entries();
  const model::ServiceId web = world.create("web", 50);
  CHECK(world.entries() == before + 1);
  CHECK(world.tasks(web).size() == 50);
  for (const auto& task : world.tasks(web)) CHECK(task->status.state == TaskState::assigned);
}

TEST_CASE("replicas are spread over all nodes, including the manager") {
  World world(3);
  const model::ServiceId web = world.create("web", 5);
  const Spread spread = world.spread(web);
  CHECK(spread.size() == 3);
  for (const auto& [node, count] : spread) CHECK((count == 1 || count == 2));
}

TEST_CASE("slots are numbered from one and a missing number is filled first") {
  World world(2);
  const model::ServiceId web = world.create("web", 3);
  std::set<uint64_t> slots;
  for (const auto& task : world.tasks(web)) slots.insert(task->slot.number);
  CHECK(slots == std::set<uint64_t>{1, 2, 3});
}

TEST_CASE("scaling down takes from the fullest nodes and keeps the spread even") {
  World world(3);
  const model::ServiceId web = world.start("web", 5);
  REQUIRE(world.scale(web, 3));
  CHECK(world.spread(web) == Spread{{0, 1}, {1, 1}, {2, 1}});
  world.agents_obey();
  CHECK(world.tasks(web).size() == 3);
}

TEST_CASE("scaling to zero leaves no task once the nodes have stopped them") {
  World world(3);
  const model::ServiceId web = world.start("web", 4);
  REQUIRE(world.scale(web, 0));
  CHECK(world.tasks(web).size() == 4);
  world.agents_obey();
  CHECK(world.tasks(web).empty());
}

TEST_CASE("a service is removed at once, and its tasks once they have stopped") {
  World world(3);
  const model::ServiceId web = world.start("web", 4);
  REQUIRE(world.remove(web));
  CHECK(world.store().service(web) == nullptr);
  CHECK(world.store().service_by_name("web") == nullptr);
  CHECK(world.tasks(web).size() == 4);
  world.agents_obey();
  CHECK(world.tasks(web).empty());
  CHECK(world.store().spec({web, 1}) == nullptr);
}

TEST_CASE("a duplicate name in any letter case is refused, and nothing is created") {
  World world(1);
  world.create("web", 1);
  const uint64_t before = world.entries();
  const auto again = world.add_service(World::spec("WEB", 1));
  REQUIRE_FALSE(again);
  CHECK(again.error().kind == ErrorKind::conflict);
  CHECK(again.error().message.find("already exists") != std::string::npos);
  CHECK(world.entries() == before);
}

TEST_CASE("two creates of one name in one batch give one service") {
  World world(1);
  world.ask([&](store::Draft& d) {
    CHECK(requests::create_service(d, World::spec("web", 1), world.ids()));
    CHECK_FALSE(requests::create_service(d, World::spec("Web", 1), world.ids()));
  });
}

TEST_CASE("an update with an old version is out of sequence") {
  World world(1);
  const model::ServiceId web = world.create("web", 1);
  const Status late = world.ask([&](store::Draft& d) {
    return requests::update_service(d, web, d.service(web)->meta.version - 1,
                                    World::spec("web", 2));
  });
  REQUIRE_FALSE(late);
  CHECK(late.error().message == "update out of sequence");
  CHECK(late.error().kind == ErrorKind::conflict);
}

TEST_CASE("the second of two updates in one batch is out of sequence") {
  World world(1);
  const model::ServiceId web = world.create("web", 1);
  world.ask([&](store::Draft& d) {
    const uint64_t version = d.service(web)->meta.version;
    CHECK(requests::update_service(d, web, version, World::spec("web", 2)));
    CHECK_FALSE(requests::update_service(d, web, version, World::spec("web", 3)));
  });
  CHECK(world.tasks(web).size() == 2);
}

TEST_CASE("a gracefully stopped node is expected back until it returns") {
  World world(1);
  world.ask([&](store::Draft& d) {
    requests::node_away(d, world.node(0), world.now() + std::chrono::seconds(30));
    CHECK(d.node(world.node(0))->status.away_until == world.now() + std::chrono::seconds(30));
  });
  world.ask([&](store::Draft& d) {
    CHECK(requests::node_ready(d, world.node(0), {}, "10.77.0.1"));
    CHECK_FALSE(d.node(world.node(0))->status.away_until);
  });
}

TEST_CASE("a locked manager keeps its lease for ten minutes, however often it calls") {
  World world(1);
  world.ask([&](store::Draft& d) {
    const auto calls_after = [&](int minutes) {
      return requests::node_locked(d, world.node(0), {},
                                   world.now() + std::chrono::minutes(minutes))
          .has_value();
    };
    CHECK(calls_after(0));
    CHECK(calls_after(9));
    CHECK_FALSE(calls_after(10));
    CHECK(requests::node_ready(d, world.node(0), {}, "10.77.0.1"));
    CHECK(calls_after(10));
    requests::node_silent(d, world.node(0), world.now(), {});
    CHECK_FALSE(calls_after(11));
  });
}

TEST_CASE("a spec change puts an update out of sequence, but a status change does not") {
  World world(1);
  const model::ServiceId web = world.create("web", 1);
  const uint64_t read_at = world.ask([&](store::Draft& d) { return d.service(web)->meta.version; });
  for (const auto phase : {model::Rollout::Phase::rolling, model::Rollout::Phase::paused}) {
    world.edit(web, [&](model::Service& row) { row.rollout = model::Rollout{.phase = phase}; });
  }
  world.ask([&](store::Draft& d) {
    REQUIRE(d.service(web)->meta.version > read_at);
    CHECK_FALSE(requests::update_service(d, web, read_at - 1, World::spec("web", 2)));
    CHECK(requests::update_service(d, web, read_at, World::spec("web", 2)));
    CHECK_FALSE(requests::update_service(d, web, read_at, World::spec("web", 3)));
  });
  CHECK_FALSE(world.ask([&](store::Draft& d) {
    return requests::update_service(d, web, read_at, World::spec("web", 3));
  }));
}

TEST_CASE("the tasks of a node that died run elsewhere without any delay") {
  World world(3);
  const model::ServiceId web = world.start("web", 6);
  const uint64_t before = world.entries();
  world.lose(1);
  CHECK(world.entries() == before + 1);
  CHECK(world.spread(web) == Spread{{0, 3}, {2, 3}});
  for (const auto& task : world.tasks(web)) {
    if (task->node != world.node(1)) CHECK(task->desired == TaskState::running);
  }
  world.agents_obey();
  CHECK(world.running(web) == 6);
}

TEST_CASE("nothing is moved back to a node that returns, and its old tasks are told to stop") {
  World world(3);
  const model::ServiceId web = world.start("web", 6);
  world.lose(1);
  world.agents_obey();
  world.regain(1);
  CHECK(world.spread(web) == Spread{{0, 3}, {2, 3}});
  world.agents_obey();
  for (const auto& task : world.tasks(web)) {
    if (task->node == world.node(1)) CHECK(task->status.state == TaskState::shutdown);
  }
}

TEST_CASE("a drained node loses its tasks and gets no new one") {
  World world(3);
  const model::ServiceId web = world.start("web", 3);
  REQUIRE(world.set_availability(0, NodeAvailability::drain));
  CHECK(world.spread(web).count(0) == 0);
  world.agents_obey();  // the old task stops: its successor is released
  world.agents_obey();
  CHECK(world.running(web) == 3);
  REQUIRE(world.scale(web, 9));
  CHECK(world.spread(web).count(0) == 0);
  REQUIRE(world.set_availability(0, NodeAvailability::active));
  REQUIRE(world.scale(web, 12));
  CHECK(world.spread(web).at(0) == 3);
}

TEST_CASE("the successor of a drained task waits until the old one has stopped") {
  World world(GENERATE(2u, 3u));
  const model::ServiceId web = world.start("web", 1);
  const store::Row<model::Task> old = wanted_in_slot(world, web, 1);
  REQUIRE(world.set_availability(world.index_of(old->node), NodeAvailability::drain));
  CHECK(wanted_in_slot(world, web, 1)->desired == TaskState::ready);
  SECTION("it reports that") {
    world.report(*old, TaskState::shutdown);
  }
  SECTION("its node dies") {
    world.lose(world.index_of(old->node));
  }
  SECTION("or for a minute, if it never stops") {
    world.pass(59s);
    CHECK(wanted_in_slot(world, web, 1)->desired == TaskState::ready);
    world.pass(2s);
  }
  CHECK(wanted_in_slot(world, web, 1)->desired == TaskState::running);
}

TEST_CASE("a paused node keeps its tasks and gets no new one") {
  World world(2);
  const model::ServiceId web = world.start("web", 2);
  REQUIRE(world.set_availability(0, NodeAvailability::pause));
  CHECK(world.running(web) == 2);
  REQUIRE(world.scale(web, 5));
  CHECK(world.spread(web) == Spread{{0, 1}, {1, 4}});
}

TEST_CASE("a node that can't start tasks keeps its own and gets no new ones until it recovers") {
  World world(2);
  const model::ServiceId web = world.start("web", 2);
  const auto say = [&](std::string node_error) {
    return world.ask([&](store::Draft& draft) {
      model::NodeDescription description = draft.node(world.node(0))->description;
      description.takes_no_tasks = !node_error.empty();
      description.error = std::move(node_error);
      return requests::node_ready(draft, world.node(0), description, "10.77.0.1");
    });
  };
  REQUIRE(say("driver r is unhealthy"));
  CHECK(world.store().node(world.node(0))->status.message == "driver r is unhealthy");
  CHECK(world.store().node(world.node(0))->is_ready());
  CHECK(world.running(web) == 2);
  REQUIRE(world.scale(web, 5));
  CHECK(world.spread(web) == Spread{{0, 1}, {1, 4}});
  REQUIRE(world.set_availability(1, NodeAvailability::pause));
  REQUIRE(world.scale(web, 6));
  CHECK(wanted_in_slot(world, web, 6)->status.error() ==
        "no suitable node (2 nodes not available for new tasks)");
  REQUIRE(say(""));
  CHECK(world.spread(web) == Spread{{0, 2}, {1, 4}});
}

TEST_CASE("a task that fails is replaced in its slot after the restart delay") {
  World world(1);
  const model::ServiceId web = world.start("web", 1);
  world.report(*wanted_in_slot(world, web, 1), TaskState::failed);
  CHECK(wanted_in_slot(world, web, 1)->desired == TaskState::ready);
  world.pass(4900ms);
  CHECK(wanted_in_slot(world, web, 1)->desired == TaskState::ready);
  world.pass(200ms);
  CHECK(wanted_in_slot(world, web, 1)->desired == TaskState::running);
  CHECK(world.store().tasks_of_slot(web, 1).size() == 2);
}

TEST_CASE("a task that can't be prepared is retried once per restart delay") {
  World world(1);
  const model::ServiceId web = world.create("web", 1);
  world.report(*wanted_in_slot(world, web, 1), TaskState::rejected);
  for (int attempt = 0; attempt < 3; ++attempt) {
    const store::Row<model::Task> held = wanted_in_slot(world, web, 1);
    REQUIRE(held->desired == TaskState::ready);
    const size_t made = world.store().tasks_of_slot(web, 1).size();
    world.report(*held, TaskState::rejected);
    CHECK(world.store().tasks_of_slot(web, 1).size() == made);
    world.pass(4900ms);
    CHECK(world.store().tasks_of_slot(web, 1).size() == made);
    world.forget_and_replan();
    CHECK(world.store().tasks_of_slot(web, 1).size() == made);
    world.pass(200ms);
    CHECK(wanted_in_slot(world, web, 1)->id != held->id);
  }
}

TEST_CASE("a successor moved before it starts still waits for the running task") {
  World world(3);
  const model::ServiceId web = world.start("web", 1);
  const auto drain_node_of = [&](const model::Task& task) {
    REQUIRE(world.set_availability(world.index_of(task.node), NodeAvailability::drain));
  };
  const store::Row<model::Task> first = wanted_in_slot(world, web, 1);
  drain_node_of(*first);
  const store::Row<model::Task> second = wanted_in_slot(world, web, 1);
  drain_node_of(*second);
  world.report(*second, TaskState::shutdown);
  const store::Row<model::Task> third = wanted_in_slot(world, web, 1);
  REQUIRE(third->id != second->id);
  CHECK(third->desired == TaskState::ready);
  world.report(*first, TaskState::shutdown);
  CHECK(wanted_in_slot(world, web, 1)->desired == TaskState::running);
}

TEST_CASE("a spec too large for an entry is refused before anything is created") {
  World world(1);
  model::ServiceSpec spec = World::spec("web", 1);
  spec.task.container.env.push_back("BIG=" + std::string(requests::kRowBytesMax, 'x'));
  const auto made = world.add_service(spec);
  REQUIRE_FALSE(made);
  CHECK(made.error().kind == ErrorKind::too_large);
  CHECK(world.store().service_by_name("web") == nullptr);
}

TEST_CASE("a node may report only agent states, with messages of bounded length") {
  World world(1);
  const model::ServiceId web = world.create("web", 1);
  const auto report = [&](TaskState state, const std::string& error) {
    world.report_status(
        *wanted_in_slot(world, web, 1),
        {.state = state, .conditions = {{{model::ConditionKind::retrying, error}}}});
  };
  report(TaskState::orphaned, "");
  report(TaskState::remove, "");
  CHECK(wanted_in_slot(world, web, 1)->status.state == TaskState::assigned);
  // The limit falls into the middle of a two-byte character.
  std::string error = "x";
  while (error.size() <= requests::kReportTextMax) error += "\xc3\xa9";
  report(TaskState::preparing, error);
  CHECK(wanted_in_slot(world, web, 1)->status.error().size() == requests::kReportTextMax - 1);
}

TEST_CASE("a node can't report the leader's conditions, or evade the bounds by reporting many") {
  using model::ConditionKind;
  World world(1);
  const model::ServiceId web = world.create("web", 1);
  model::TaskStatus status{.state = TaskState::running};
  for (uint32_t number = 0; number < 1000; ++number) {
    status.conditions.all.push_back(
        {ConditionKind{number % 100}, std::string(1000, 'x'), {}, std::vector<uint16_t>(1000, 80)});
  }
  world.report_status(*wanted_in_slot(world, web, 1), status);
  const model::Conditions stored = wanted_in_slot(world, web, 1)->status.conditions;
  CHECK(stored.has(ConditionKind::not_listening));
  CHECK_FALSE(stored.has(ConditionKind::fits_no_node));
  CHECK_FALSE(stored.has(ConditionKind{99}));
  CHECK(stored.all.size() < 20);
  size_t text_bytes = 0, ports = 0;
  for (const model::TaskCondition& one : stored.all) {
    text_bytes += one.text.size();
    ports += one.ports.size();
  }
  CHECK(text_bytes == requests::kReportTextMax);
  CHECK(ports == 512);
}

TEST_CASE("a task's error shows its most important conditions, in whatever order they were set") {
  using model::ConditionKind;
  model::Conditions conditions;
  conditions.set({ConditionKind::awaits_listener, "waiting"});
  CHECK(conditions.error() == "");
  conditions.set({ConditionKind::degraded, "no swap limit"});
  conditions.set({ConditionKind::required_ports_closed, "closed"});
  conditions.set({ConditionKind::logs_undelivered, "no log server"});
  CHECK(conditions.error() == "closed");
  CHECK_FALSE(conditions.set({ConditionKind::required_ports_closed, "closed"}));
  CHECK(conditions.clear(ConditionKind::required_ports_closed));
  CHECK(conditions.error() == "no log server; no swap limit");
}

TEST_CASE("a node's reports are bounded together, so that one decision can still remove it") {
  World world(1);
  const model::ServiceId web = world.create("web", 1000);
  model::TaskStatus status{.state = TaskState::preparing};
  status.message = std::string(requests::kReportTextMax, 'x');
  status.conditions.set({model::ConditionKind::retrying, status.message});
  std::vector<requests::StatusReport> reports;
  for (const auto& task : world.tasks(web)) reports.push_back({task->id, status});
  world.ask(requests::report_status, world.node(0), reports, world.now());
  size_t bytes = 0;
  for (const auto& task : world.tasks(web)) {
    REQUIRE(task->status.state == TaskState::preparing);
    bytes += task->status.message.size() + task->status.error().size();
  }
  CHECK(bytes < 5'000'000);
}

TEST_CASE("a huge limit on restarts keeps the usual history") {
  World world(1);
  model::ServiceSpec spec = World::spec("web", 1);
  spec.task.restart = model::RestartPolicy{.max_attempts = 1'000'000};
  const model::ServiceId web = world.create(spec);
  for (int crash = 0; crash < 10; ++crash) {
    world.report(*wanted_in_slot(world, web, 1), TaskState::failed);
    world.pass(1min);
  }
  CHECK(world.tasks(web).size() == 6);
}

TEST_CASE("a node gets only a few hundred tasks whose variables have loops") {
  World world(1);
  model::ServiceSpec spec = World::spec("web", 600);
  spec.task.container.env = {"A={{range .Service.Labels}}x{{end}}"};
  const size_t placed = world.spread(world.create(spec)).at(0);
  CHECK(placed > 300);
  CHECK(placed < 500);
}

TEST_CASE("global services are limited by their weight") {
  World world(1);
  model::ServiceSpec spec = World::spec("", 1);
  spec.mode = model::Global{};
  spec.task.container.env = {"A=" + std::string(300'000, 'x')};
  Result<model::ServiceId> made;
  for (int number = 0; number < 100 && made; ++number) {
    spec.name = "web" + std::to_string(number);
    made = world.add_service(spec);
  }
  REQUIRE_FALSE(made);
  CHECK_THAT(made.error().message, Catch::Contains("4096 global services"));
}

TEST_CASE("restart condition none leaves the slot as it ended") {
  World world(1);
  model::ServiceSpec spec = World::spec("once", 1);
  spec.task.restart = model::RestartPolicy{model::RestartCondition::none};
  const model::ServiceId once = world.start(spec);
  world.report(*wanted_in_slot(world, once, 1), TaskState::failed);
  world.pass(10min);
  CHECK(world.store().tasks_of_slot(once, 1).size() == 1);
}

TEST_CASE("an unschedulable update settles, however many tasks have finished", "[endurance]") {
  World world(2);
  model::ServiceSpec spec = World::spec("jobs", 1200);
  spec.task.restart.emplace().condition = model::RestartCondition::none;
  const model::ServiceId jobs = world.start(spec);
  for (const auto& task : world.tasks(jobs)) world.report(*task, TaskState::complete);
  spec.task.container.image = "other";
  spec.task.placement.emplace().constraints = {"node.labels.disk==fast"};
  CHECK(world.update(jobs, spec));
  size_t waiting = 0;
  for (const auto& task : world.tasks(jobs)) waiting += task->status.state == TaskState::pending;
  CHECK(waiting == 1200);
}

TEST_CASE("restart condition on-failure restarts a failure and not a completion") {
  World world(1);
  model::ServiceSpec spec = World::spec("batch", 2);
  spec.task.restart = model::RestartPolicy{model::RestartCondition::on_failure, 0s};
  const model::ServiceId batch = world.start(spec);
  world.report(*wanted_in_slot(world, batch, 1), TaskState::complete);
  world.report(*wanted_in_slot(world, batch, 2), TaskState::failed);
  CHECK(wanted_in_slot(world, batch, 1) == nullptr);
  CHECK(wanted_in_slot(world, batch, 2) != nullptr);
}

TEST_CASE("max attempts bounds the restarts of a slot") {
  World world(1);
  model::ServiceSpec spec = World::spec("flaky", 1);
  spec.task.restart = model::RestartPolicy{model::RestartCondition::any, 0s, 3, 0s};
  const model::ServiceId flaky = world.create(spec);
  int starts = 0;
  while (const auto task = wanted_in_slot(world, flaky, 1)) {
    REQUIRE(++starts < 10);
    world.pass(1s);
    world.report(*task, TaskState::failed);
  }
  CHECK(starts == 4);
}

TEST_CASE("a slot's history keeps five terminated tasks") {
  World world(1);
  model::ServiceSpec spec = World::spec("web", 1);
  spec.task.restart = model::RestartPolicy{model::RestartCondition::any, 0s};
  const model::ServiceId web = world.create(spec);
  for (int i = 0; i < 9; ++i) {
    world.pass(1s);
    world.report(*wanted_in_slot(world, web, 1), TaskState::failed);
  }
  CHECK(world.store().tasks_of_slot(web, 1).size() == 6);
}

TEST_CASE("a constraint that no node meets leaves the task pending with the reason") {
  World world(3);
  model::ServiceSpec spec = World::spec("web", 1);
  spec.task.placement = model::Placement{{"node.labels.disk==ssd"}};
  const model::ServiceId web = world.create(spec);
  const auto task = wanted_in_slot(world, web, 1);
  CHECK(task->status.state == TaskState::pending);
  CHECK(task->status.error() ==
        "no suitable node (scheduling constraints not satisfied on 3 nodes)");
}

TEST_CASE("a task waits for a node that has its volume drivers") {
  World world(3);
  model::ServiceSpec spec = World::spec("db", 1);
  model::Mount mount{model::MountType::volume, "data", "/data"};
  mount.volume.emplace().driver = model::VolumeDriverConfig{"nfs", {}};
  spec.task.container.mounts = {mount};
  const model::ServiceId db = world.create(spec);
  CHECK(wanted_in_slot(world, db, 1)->status.state == TaskState::pending);
  CHECK(wanted_in_slot(world, db, 1)->status.error() ==
        "no suitable node (missing plugin nfs on 3 nodes)");
  for (const auto& [type, name, placed] :
       {std::tuple{"Network", "nfs", false}, std::tuple{"Volume", "nfs:latest", true}}) {
    const decltype(model::NodeDescription::plugins) plugins = {{type, name}};
    world.edit(world.node(1), [&](model::Node& node) { node.description.plugins = plugins; });
    CHECK((world.spread(db) == Spread{{1, 1}}) == placed);
  }

  // Every node has the local driver, whatever it says.
  for (const char* local : {"", "local", "volume-local"}) {
    spec = World::spec(std::string("any") + local, 3);
    spec.labels["skep.volumes"] = "move";
    mount.volume->driver->name = local;
    spec.task.container.mounts = {mount};
    CHECK(world.spread(world.create(spec)) == Spread{{0, 1}, {1, 1}, {2, 1}});
  }
}

TEST_CASE("new tasks are placed while others wait, and waiting ones when a node changes") {
  World world(2);
  model::ServiceSpec spec = World::spec("waits", 2);
  spec.task.placement = model::Placement{{"node.labels.disk==ssd"}};
  const model::ServiceId waits = world.create(spec);
  const model::ServiceId comes = world.create("comes", 2);
  CHECK(world.spread(comes) == Spread{{0, 1}, {1, 1}});
  CHECK(wanted_in_slot(world, waits, 1)->status.state == TaskState::pending);
  // Scaling up a pending service mixes tried slots with an untried one.
  REQUIRE(world.scale(waits, 3));
  CHECK(wanted_in_slot(world, waits, 3)->status.error() ==
        wanted_in_slot(world, waits, 1)->status.error());
  REQUIRE(world.set_labels(1, {{"disk", "ssd"}}));
  CHECK(world.spread(waits) == Spread{{1, 3}});
}

TEST_CASE("a pending task is placed as soon as a node meets its constraint") {
  World world(3);
  model::ServiceSpec spec = World::spec("web", 2);
  spec.task.placement = model::Placement{{"node.labels.disk==ssd"}};
  const model::ServiceId web = world.create(spec);
  REQUIRE(world.set_labels(2, {{"disk", "ssd"}}));
  CHECK(world.spread(web) == Spread{{2, 2}});
}

TEST_CASE("tasks leave a node that no longer meets their constraint") {
  World world(2);
  for (size_t i = 0; i < 2; ++i) REQUIRE(world.set_labels(i, {{"zone", "a"}}));
  model::ServiceSpec spec = World::spec("web", 2);
  spec.task.placement = model::Placement{{"node.labels.zone==a"}};
  const model::ServiceId web = world.start(spec);
  REQUIRE(world.set_labels(1, {}));
  CHECK(world.spread(web) == Spread{{0, 2}});
}

TEST_CASE("reservations are honoured, and a task that doesn't fit reports why") {
  World world(2);
  model::ServiceSpec spec = World::spec("big", 5);
  spec.task.reservations = model::Resources{0, int64_t{3} << 30, 0};
  const model::ServiceId big = world.create(spec);
  CHECK(world.spread(big) == Spread{{0, 2}, {1, 2}});
  const std::string refusal = "no suitable node (insufficient resources on 2 nodes)";
  CHECK(wanted_in_slot(world, big, 5)->status.error() == refusal);
  CHECK(wanted_in_slot(world, big, 5)->status.conditions.worst()->causes ==
        model::ErrorCauses{.resources = true});
  // Regression: a huge reservation overflowed to a negative number.
  spec = World::spec("endless", 1);
  spec.task.reservations = model::Resources{0, std::numeric_limits<int64_t>::max(), 0};
  CHECK(wanted_in_slot(world, world.create(spec), 1)->status.error() == refusal);
}

TEST_CASE("a pending task is placed once resources are freed") {
  World world(1);
  model::ServiceSpec spec = World::spec("big", 1);
  spec.task.reservations = model::Resources{0, int64_t{6} << 30, 0};
  const model::ServiceId first = world.create(spec);
  spec.name = "second";
  const model::ServiceId second = world.start(spec);
  CHECK(wanted_in_slot(world, second, 1)->status.state == TaskState::pending);
  REQUIRE(world.scale(first, 0));
  world.agents_obey();
  CHECK(wanted_in_slot(world, second, 1)->status.state >= TaskState::assigned);
}

TEST_CASE("no more replicas per node than the limit") {
  World world(2);
  model::ServiceSpec spec = World::spec("web", 5);
  spec.task.placement = model::Placement{{}, {}, 2};
  const model::ServiceId web = world.create(spec);
  CHECK(world.spread(web) == Spread{{0, 2}, {1, 2}});
  CHECK(wanted_in_slot(world, web, 5)->status.error() ==
        "no suitable node (max replicas per node limit exceed)");
}

TEST_CASE("an observed state never goes back") {
  World world(1);
  const model::ServiceId web = world.start("web", 1);
  const auto task = wanted_in_slot(world, web, 1);
  world.report(*task, TaskState::preparing);
  CHECK(wanted_in_slot(world, web, 1)->status.state == TaskState::running);
}

TEST_CASE("a report for a task of another node is ignored") {
  World world(2);
  const model::ServiceId web = world.create("web", 1);
  const auto task = wanted_in_slot(world, web, 1);
  model::Task forged = *task;
  forged.node = task->node == world.node(0) ? world.node(1) : world.node(0);
  world.report(forged, TaskState::failed);
  CHECK(wanted_in_slot(world, web, 1)->status.state == TaskState::assigned);
}

TEST_CASE(
    "a node that is not down is removed by force only, and its tasks are orphaned and moved") {
  World world(3);
  const model::ServiceId web = world.start("web", 3);
  const auto remove = [&](bool force) {
    return world.ask(requests::remove_node, world.node(1), force, world.now());
  };
  REQUIRE_FALSE(remove(false));
  REQUIRE(remove(true));
  CHECK(world.store().node(world.node(1)) == nullptr);
  CHECK(world.store().get(model::RemovedNodeId{world.node(1).bits}));
  CHECK(world.spread(web).count(1) == 0);
  CHECK(world.spread(web)[0] + world.spread(web)[2] == 3);
}

TEST_CASE("tasks of a removed service on a dead node are forgotten") {
  World world(2);
  const model::ServiceId web = world.start("web", 2);
  world.lose(1);
  world.agents_obey();
  REQUIRE(world.remove(web));
  world.agents_obey();
  CHECK(world.tasks(web).empty());
}

TEST_CASE("a restarted planner changes nothing in a settled cluster") {
  World world(3);
  world.create("web", 5);
  world.agents_obey();
  const uint64_t before = world.entries();
  world.forget_and_replan();
  CHECK(world.entries() == before);
}

TEST_CASE("a restarted planner resumes pending work") {
  World world(1);
  const model::ServiceId web = world.start("web", 1);
  world.report(*wanted_in_slot(world, web, 1), TaskState::failed);
  world.forget_and_replan();
  CHECK(wanted_in_slot(world, web, 1)->desired == TaskState::ready);
  world.pass(6s);
  CHECK(wanted_in_slot(world, web, 1)->desired == TaskState::running);
}

TEST_CASE("services without a name get different generated names") {
  World world(1);
  std::set<std::string> names;
  for (int i = 0; i < 20; ++i) names.insert(world.store().service(world.create("", 0))->name);
  CHECK(names.size() == 20);
  CHECK_FALSE(names.contains(""));
}

TEST_CASE("tasks go only to a node with their platform and their grants") {
  World world(3);
  world.edit(world.node(1), [](model::Node& node) {
    node.description.platform = {"aarch64", "linux"};
  });
  world.edit(world.node(2), [](model::Node& node) {
    node.description.plugins.push_back({"Grant", "privileged"});
  });
  model::ServiceSpec arm = World::spec("arm", 3);
  arm.task.placement.emplace().platforms.push_back({"arm64", "linux"});
  CHECK(world.spread(world.create(arm)) == Spread{{1, 3}});
  arm.name = "also-32-bit";  // Docker's clients write linux/arm/v7 without an architecture
  arm.task.placement->platforms.push_back({"", "linux"});
  CHECK(world.spread(world.create(arm)) == Spread{{1, 3}});
  model::ServiceSpec any = World::spec("any", 3);
  any.task.placement.emplace().platforms = {{"", "linux"}, {"amd64", "windows"}};
  CHECK(world.spread(world.create(any)).size() == 3);
  model::ServiceSpec privileged = World::spec("privileged", 3);
  privileged.task.container.privileged = true;
  CHECK(world.spread(world.create(privileged)) == Spread{{2, 3}});
}

TEST_CASE("a service's problem names the setting behind its task's error") {
  World world(1);
  model::ServiceSpec spec = World::spec("web", 1);
  spec.task.limits.emplace().memory_bytes = 1536 << 20;
  spec.task.container.health_check.emplace().test = {"CMD", "ping", "db"};
  const model::ServiceId id = world.start(spec);
  model::Task task = *world.tasks(id).at(0);
  task.status.state = TaskState::failed;
  task.gave_up = true;
  const auto why = [&] {
    store::Draft draft(world.store());
    draft.put(task);
    return skep::status::problems_of(draft, *draft.service(id), {}, world.now()).at(0).why;
  };
  task.status.conditions.set({model::ConditionKind::failed, "failed", {.out_of_memory = true}});
  CHECK(why() == "failed; the limit is 1536 MiB");
  task.status.conditions.set({model::ConditionKind::unhealthy});
  CHECK(why() == "failed; the check is: ping db");
}
