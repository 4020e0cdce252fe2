// Tests what a health check does to a task, also across a restart of the agent.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <catch2/catch.hpp>
#include <filesystem>

#include "tests/unit/agent/world.hpp"
#include "tests/unit/skip.hpp"

namespace skep::agent::test {
namespace {

using health::Condition;
using namespace std::chrono_literals;

// The image has a check that runs every 5 ms, and passes unless the test says otherwise.
struct CheckedNode {
  CheckedNode() {
    skep::testing::need_root();
    runtime.image_config = R"({"Healthcheck":{"Test":["CMD","probe"],"Interval":5000000}})";
    world.start_agent();
  }
  void assign() {
    edit_spec(task).container.health_check = own;
    world.assign({task});
  }
  void run() {
    assign();
    REQUIRE(world.is(task, TaskState::running));
  }
  void fail_with(const std::string& output) {
    runtime.exec_output = output;
    runtime.exec_exit = 1;
  }
  void await_probes(int count) {
    const int wanted = runtime.exec_starts + count;
    REQUIRE(world.until([&] { return runtime.exec_starts > wanted; }));
  }
  std::optional<health::State> shown() {
    const auto row = [&] { return world.agent->resources().containers.find(World::id(task)); };
    REQUIRE(world.until([&] { return row().has_value(); }));
    return (*row())->health;
  }
  model::TaskStatus status() { return world.last(task); }

  World world;
  FakeRuntime& runtime = world.runtime;
  AssignedTask task = World::task(1);
  model::HealthCheck own{};
};

TEST_CASE_METHOD(CheckedNode, "a task is starting until its health check passes, and shows why") {
  own.start_period = 1h;
  fail_with("no database\n");
  assign();
  await_probes(5);
  CHECK(status().state == TaskState::starting);
  CHECK(status().error() == "the health check exited with 1: no database");
  for (const TaskReport& report : world.reports) {
    if (report.status.state == TaskState::starting) CHECK(report.status.health_checked);
  }
  const size_t reports = world.reports.size();
  fail_with("another text");
  await_probes(2);
  CHECK(world.reports.size() == reports);
  runtime.exec_exit = 0;
  REQUIRE(world.is(task, TaskState::running));
  CHECK(status().error().empty());
  CHECK(std::ranges::count(world.events, "health_status: healthy", &NodeEvent::action) == 1);
}

TEST_CASE_METHOD(CheckedNode,
                 "an unhealthy task is withdrawn first, and fails when it has stopped") {
  run();
  runtime.stop_hangs = true;
  fail_with("stuck");
  REQUIRE(world.until([&] { return status().is_unhealthy(); }));
  CHECK(status().state == TaskState::running);
  CHECK(shown().value().condition == Condition::unhealthy);
  runtime.exec_exit = 0;  // too late
  world.restart_agent();
  runtime.stop_hangs = false;
  runtime.changed.notify();
  REQUIRE(world.is(task, TaskState::failed));
  CHECK(status().error() == "unhealthy container: the health check exited with 1: stuck");
  CHECK(status().container->exit_code == 143);
}

TEST_CASE_METHOD(CheckedNode, "a task for one machine may start slowly, but not become unhealthy") {
  task.service_labels["skep.written-for"] = "machine";
  own.retries = 1;
  fail_with("installing");
  assign();
  await_probes(3);
  world.restart_agent();
  await_probes(3);
  CHECK(status().state == TaskState::starting);
  runtime.exec_exit = 0;
  REQUIRE(world.is(task, TaskState::running));
  fail_with("stuck");
  CHECK(world.is(task, TaskState::failed));
}

TEST_CASE_METHOD(CheckedNode, "a health check that can't start or end fails its task") {
  std::string reason;
  SECTION("its program is missing") {
    own.test = {"CMD", "missing"};
    reason = "can't start: missing: executable file not found in $PATH";
  }
  SECTION("its start hangs, although the runtime answers") {
    runtime.exec_start_outcome = fail(ErrorKind::deadline, "too late");
    reason = "can't start: the container didn't start a process in time";
  }
  SECTION("it hangs") {
    own.timeout = 10ms;
    own.retries = 1;
    runtime.execs_hang = true;
    runtime.exec_output = "connecting";
    reason = "took longer than 10ms: connecting";
  }
  assign();
  REQUIRE(world.is(task, TaskState::failed));
  CHECK(status().error() == "unhealthy container: the health check " + reason);
  CHECK(runtime.hung_execs.empty());
}

TEST_CASE_METHOD(CheckedNode, "a probe that the runtime can't run doesn't count") {
  own.retries = 1;
  run();
  runtime.busy["exec_start"] = 3;
  runtime.exec_waits_lost = 3;
  REQUIRE(world.until([&] { return runtime.busy["exec_start"] + runtime.exec_waits_lost == 0; }));
  await_probes(1);
  CHECK(status().state == TaskState::running);
  CHECK_FALSE(status().is_unhealthy());
}

TEST_CASE_METHOD(CheckedNode, "a silent runtime or a full disk is reported, and fails no check") {
  own.retries = 1;
  run();
  runtime.processes = fail(ErrorKind::deadline, "the reason");
  runtime.exec_start_outcome =
      fail(GENERATE(ErrorKind::deadline, ErrorKind::exhausted), "the reason");
  await_probes(2);
  CHECK(status().error() == "the health check has no result: the reason");
  CHECK(shown().value().condition == Condition::healthy);
}

TEST_CASE_METHOD(CheckedNode, "a probe that was cancelled isn't reported") {
  own.retries = 1;
  run();
  runtime.exec_start_outcome = fail(ErrorKind::cancelled, "the reason");
  await_probes(2);
  CHECK(status().error().empty());
}

TEST_CASE_METHOD(CheckedNode,
                 "a restarted agent keeps the count, and kills the probe that it left") {
  own.retries = 1000;
  run();
  fail_with(std::string(10'000, 'x'));
  await_probes(2);
  runtime.execs_hang = true;
  await_probes(0);
  const health::State before = shown().value();
  CHECK(before.log.back().output.size() == health::kOutputBytesMax);
  runtime.execs_hang = false;
  world.restart_agent();
  CHECK(shown().value().condition == Condition::healthy);
  CHECK(shown().value().failures == before.failures);
  CHECK(shown().value().log.back().output == before.log.back().output);
  runtime.exec_exit = 0;
  CHECK(world.until([&] { return status().error().empty(); }));
  CHECK(runtime.hung_execs.empty());
}

TEST_CASE_METHOD(CheckedNode,
                 "a starting task that ended while the agent was down isn't started again") {
  own.start_period = 1h;
  fail_with("");
  assign();
  await_probes(1);
  world.stop_agent();
  runtime.end(World::id(task), 4);
  world.start_agent();
  REQUIRE(world.is(task, TaskState::failed));
  CHECK(status().error() == "task: non-zero exit (4)");
}

TEST_CASE_METHOD(CheckedNode, "an agent that lost its database goes on with the image's check") {
  run();
  task.task.status = status();
  world.stop_agent();
  for (const char* end : {"", "-wal", "-shm"}) {
    std::filesystem::remove(world.folder + "/data/agent.db" + end);
  }
  world.start_agent();
  fail_with("");
  assign();
  CHECK(world.is(task, TaskState::failed));
  CHECK(status().is_unhealthy());
}

TEST_CASE_METHOD(CheckedNode, "a check's output isn't shown while the node lacks the secrets") {
  model::FileSpec secret;
  secret.data = "hunter2";
  task.files.emplace().emplace("id", std::make_shared<const model::FileSpec>(secret));
  edit_spec(task).container.secrets.push_back(
      {.id = "id", .name = "key", .target = "key", .uid = "0", .gid = "0", .mode = 0400});
  own.retries = 100'000;
  run();
  fail_with("wrong key hunter2");
  await_probes(2);
  CHECK(shown().value().log.back().output == "wrong key ***");
  world.restart_agent();  // agent.db has no secrets
  await_probes(2);
  CHECK(shown().value().log.back().output ==
        "(not shown until the node has the task's secrets again)");
  assign();
  await_probes(5);
  CHECK(shown().value().log.back().output == "wrong key ***");
}

TEST_CASE_METHOD(CheckedNode, "a task runs at once if its check is disabled or has no command") {
  std::string warning;
  SECTION("disabled") {
    own.test = {"NONE"};
  }
  SECTION("no command") {
    own.retries = 5;
    runtime.image_config = "{}";
    warning = "no health check runs: neither the service nor the image has a command for it";
  }
  run();
  CHECK(status().error() == warning);
  CHECK_FALSE(status().health_checked);
  CHECK_FALSE(shown());
}

}  // namespace
TEST_CASE("the first report that a site's task runs names its closed port") {
  World world;
  world.listen_wait_max = std::chrono::milliseconds(1);
  if (GENERATE(false, true))
    world.runtime.image_config = R"({"Healthcheck":{"Test":["CMD","probe"],"Interval":5000000}})";
  world.start_agent();
  AssignedTask site = World::task(1);
  site.service_labels["skep.https"] = "shop.test:81";
  world.bring_up({site});
  for (const TaskReport& one : world.reports) {
    if (one.status.state == TaskState::running)
      CHECK(one.status.error() == "doesn't listen on its port for skep.https: 81");
  }
}

}  // namespace skep::agent::test
