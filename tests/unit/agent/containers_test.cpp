// Tests the agent's interface for the API: manual actions, waits and exec.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <catch2/catch.hpp>
#include <filesystem>

#include "daemon/base/async/signal.hpp"
#include "daemon/base/async/sleep.hpp"
#include "tests/unit/agent/world.hpp"
#include "tests/unit/skip.hpp"

namespace skep::agent::test {
namespace {

struct Running {
  Containers& containers() { return world.agent->resources().containers; }
  // Returns the id of a new exec in the task's container.
  std::string create_exec(ExecConfig config) {
    config.container_id = World::id(task);
    return containers().exec_create(config).value();
  }

  StartedWorld world;
  const AssignedTask task = world.with_state(TaskState::running, World::task(1));
};

TEST_CASE("killing a container fails its task, and waiters get the exit code") {
  Running node;
  const std::string id = World::id(node.task);
  const Status refused = node.world.run(node.containers().remove(id, /*force=*/false));
  REQUIRE_FALSE(refused.has_value());
  CHECK(refused.error().kind == ErrorKind::conflict);
  REQUIRE(node.world.run(node.containers().kill(id, "SIGKILL")).has_value());
  const Result<int64_t> code =
      node.world.run(node.containers().wait(id, WaitCondition::not_running));
  REQUIRE(code.has_value());
  CHECK(*code == 137);
  CHECK(node.world.is(node.task, TaskState::failed));
  CHECK(node.world.last(node.task).error() == "task: non-zero exit (137)");
}

TEST_CASE("waiting for a container that was never started returns at once") {
  StartedWorld world;
  AssignedTask task = World::task(1);
  task.task.desired = TaskState::ready;  // created, but not started yet
  world.bring_up({task}, TaskState::ready);
  Containers& containers = world.agent->resources().containers;
  REQUIRE((*containers.find(World::id(task)))->state == ContainerState::created);
  const Result<int64_t> code =
      world.run(containers.wait(World::id(task), WaitCondition::not_running));
  REQUIRE(code.has_value());
  CHECK(*code == 0);
}

TEST_CASE("images are counted when the agent starts and after every change") {
  Running node;
  const size_t before = node.world.runtime.images.size();
  REQUIRE(node.world.until([&] { return node.world.agent->resources().images.count() == before; }));
  node.world.runtime.registry.insert("docker.io/library/one:latest");
  REQUIRE(node.world.run(node.world.agent->resources().images.pull("one", std::nullopt, {}))
              .has_value());
  CHECK(
      node.world.until([&] { return node.world.agent->resources().images.count() == before + 1; }));
}

TEST_CASE("the error for an unknown container uses the requested name") {
  Running node;
  const auto found = node.containers().find("nothing");
  REQUIRE_FALSE(found.has_value());
  CHECK(found.error().message == "No such container: nothing");
  CHECK(node.containers().find(World::id(node.task).substr(0, 12)).has_value());
}

TEST_CASE("exec delivers the output, and the exit code before the streams close") {
  Running node;
  node.world.runtime.exec_output = "hello\n";
  node.world.runtime.exec_exit = 7;
  // If the driver dies meanwhile, the wait is retried on its next process.
  node.world.runtime.exec_waits_lost = GENERATE(0, 2);
  const std::string id = node.create_exec({.argv = {"echo", "hello"}});
  auto streams = node.world.run(node.containers().exec_start(id));
  REQUIRE(streams.has_value());
  const auto chunk = node.world.run((*streams)->read());
  REQUIRE(chunk.has_value());
  CHECK(chunk->bytes == "hello\n");
  CHECK_FALSE(node.world.run((*streams)->read()).has_value());
  CHECK(node.containers().exec_inspect(id)->exit_code == 7);
}

TEST_CASE("a process does not block when its reader goes away") {
  Running node;
  node.world.runtime.exec_keeps_running = true;
  const std::string id = node.create_exec({.argv = {"yes"}});
  { REQUIRE(node.world.run(node.containers().exec_start(id)).has_value()); }  // dropped
  const std::string text(16 << 10, 'y');
  constexpr size_t kEnough = 1 << 20;  // many times what a FIFO holds
  size_t total = 0;
  for (int tries = 0; total < kEnough && tries < 5000; ++tries) {
    const ssize_t written = ::write(node.world.runtime.exec_file, text.data(), text.size());
    if (written > 0) total += static_cast<size_t>(written);
    if (written < 0) node.world.run(async::sleep_for(std::chrono::milliseconds(1)));
  }
  ::close(node.world.runtime.exec_file);
  CHECK(total >= kEnough);
}

TEST_CASE("a process whose output was being read survives an agent restart") {
  Running node;
  node.world.runtime.exec_keeps_running = true;
  const std::string id = node.create_exec({.argv = {"yes"}, .attach_stderr = false});
  auto streams = node.world.run(node.containers().exec_start(id));
  REQUIRE(streams.has_value());
  const int out = node.world.runtime.exec_file;
  const std::string folder = node.world.folder + "/run/exec/" + id;
  // A shim holds the reading end as well, so that its process never sees a broken pipe.
  const int shim = ::open((folder + "/stdout").c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC);
  REQUIRE(shim >= 0);
  node.world.stop_agent();
  streams->reset();
  const std::string text(16 << 10, 'y');
  while (::write(out, text.data(), text.size()) > 0) continue;
  node.world.start_agent();
  CHECK(node.world.until([&] { return ::write(out, text.data(), text.size()) > 0; }));
  CHECK(node.world.until([&] { return ::write(out, text.data(), text.size()) > 0; }));
  ::close(out);
  ::close(shim);
  CHECK(node.world.until([&] { return !std::filesystem::exists(folder); }));
}

TEST_CASE("the agent cleans up at startup after a process that exited while it was down") {
  skep::testing::need_root();
  World world;
  const std::string folder = world.folder + "/run/exec/one";
  std::filesystem::create_directories(folder);
  REQUIRE(mkfifo((folder + "/stdout").c_str(), 0600) == 0);
  world.start_agent();
  CHECK(world.until([&] { return !std::filesystem::exists(folder); }));
}

TEST_CASE("a missing command fails with the reason and exit code 127") {
  Running node;
  const std::string id = node.create_exec({.argv = {"missing"}});
  auto streams = node.world.run(node.containers().exec_start(id));
  REQUIRE_FALSE(streams.has_value());
  CHECK(streams.error().kind == ErrorKind::invalid);
  CHECK(streams.error().message == "missing: executable file not found in $PATH");
  CHECK(node.containers().exec_inspect(id)->exit_code == 127);
}

}  // namespace
}  // namespace skep::agent::test
