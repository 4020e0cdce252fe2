// Tests real containers: start, logs, exec, adoption, a containerd outage and removal.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <chrono>
#include <cstdio>
#include <filesystem>

#include "daemon/agent/identity_text.hpp"
#include "tests/integration/agent/node.hpp"

namespace skep::agent::test {
namespace {

using model::TaskState;

constexpr const char* kServe =
    "echo to out; echo to err >&2; trap 'exit 0' TERM; while true; do sleep 0.1; done";

std::string log_text(Node& node, const std::string& id) {
  std::string text;
  const LogSink sink = [&text](std::span<LogLine> lines) -> boost::asio::awaitable<bool> {
    for (const LogLine& line : lines) text += (line.is_stderr ? "E:" : "O:") + line.text;
    co_return true;
  };
  const Status read = node.run(node.agent->resources().containers.logs(id, {}, sink));
  REQUIRE(read.has_value());
  return text;
}

std::string exec_text(Node& node, const std::string& id, const std::string& script,
                      int64_t exit_code) {
  ExecConfig config;
  config.container_id = id;
  config.argv = {"sh", "-c", script};
  const Result<std::string> exec = node.agent->resources().containers.exec_create(config);
  REQUIRE(exec.has_value());
  auto streams = node.run(node.agent->resources().containers.exec_start(*exec));
  REQUIRE(streams.has_value());
  std::string text;
  while (auto chunk = node.run((*streams)->read())) text += chunk->bytes;
  CHECK(node.agent->resources().containers.exec_inspect(*exec)->exit_code == exit_code);
  return text;
}

TEST_CASE("task lifecycle on real drivers") {
  Node node;
  node.start_agent();
  const AssignedTask first = node.task(1, kServe);
  const std::string id = container_id_of(first.task.id);
  const auto begin = std::chrono::steady_clock::now();
  node.assign({first});
  REQUIRE(node.is(first, TaskState::running));
  const auto took = std::chrono::steady_clock::now() - begin;
  std::printf("assigned to RUNNING: %.1f ms\n",
              std::chrono::duration<double, std::milli>(took).count());

  const auto row = node.agent->resources().containers.find(id);
  REQUIRE(row.has_value());
  REQUIRE((*row)->networks.size() == 1);
  const std::string address = (*row)->networks[0].address;
  const std::string ping = Node::shell("busybox ping -c 1 -W 2 " + address);
  INFO(ping);
  CHECK(ping.find(" 0% packet loss") != std::string::npos);
  REQUIRE(node.until([&] { return log_text(node, id).size() >= 16; }));
  CHECK(log_text(node, id).find("O:to out\n") != std::string::npos);
  CHECK(log_text(node, id).find("E:to err\n") != std::string::npos);
  const std::string hosts = exec_text(node, id, "cat /etc/hosts; exit 3", 3);
  CHECK(hosts.find(address + "\t" + id.substr(0, 12)) != std::string::npos);

  SECTION("a new agent adopts it") {
    node.stop_agent();
    node.reports.clear();
    node.start_agent();
    CHECK(node.until([&] {
      const auto again = node.agent->resources().containers.find(id);
      return again.has_value() && (*again)->state == ContainerState::running && (*again)->pid > 0;
    }));
    CHECK(node.reports.empty());
    CHECK(exec_text(node, id, "echo still here", 0) == "still here\n");
  }
  SECTION("it survives a containerd restart") {
    node.kill_containerd();
    const AssignedTask second = node.task(2, kServe);
    node.assign({first, second});
    CHECK(node.until([&] {
      return node.last(second).error().starts_with("runtime containerd is not reachable");
    }));
    CHECK(node.last(first).state == TaskState::running);
    node.start_containerd();
    CHECK(node.is(second, TaskState::running));
    CHECK(node.last(first).state == TaskState::running);
  }
  SECTION("it stops on request and leaves nothing once unassigned") {
    AssignedTask ended = first;
    ended.task.desired = TaskState::shutdown;
    node.assign({ended});
    CHECK(node.is(first, TaskState::shutdown));
    CHECK(node.last(first).container->exit_code == 0);
    node.assign({});
    CHECK(node.until([&] { return node.agent->reports().empty(); }));
    CHECK(Node::shell(node.ctr() + "containers ls -q").empty());
    CHECK(std::filesystem::is_empty(node.folder + "/run/netns"));
    CHECK(std::filesystem::is_empty(node.folder + "/data/logs"));
  }
}

TEST_CASE("a failed process is reported with its exit code") {
  Node node;
  node.start_agent();
  const AssignedTask bad = node.task(1, "echo bye; exit 9");
  node.assign({bad});
  REQUIRE(node.is(bad, TaskState::failed));
  CHECK(node.last(bad).error() == "task: non-zero exit (9)");
  CHECK(node.until([&] { return log_text(node, container_id_of(bad.task.id)) == "O:bye\n"; }));
}

// Prints timings for manual comparison. Select it by its tag.
TEST_CASE("starts compared with ctr run -d", "[.bench]") {
  constexpr int kStarts = 10;
  Node node;
  node.start_agent();
  using Milliseconds = std::chrono::duration<double, std::milli>;
  Milliseconds ours{0};
  Milliseconds theirs{0};
  std::vector<AssignedTask> tasks;
  for (int i = 1; i <= kStarts; ++i) {
    tasks.push_back(node.task(static_cast<uint64_t>(i), "sleep 1000"));
    auto begin = std::chrono::steady_clock::now();
    node.assign(tasks);
    REQUIRE(node.is(tasks.back(), TaskState::running));
    ours += std::chrono::steady_clock::now() - begin;
    begin = std::chrono::steady_clock::now();
    Node::shell(node.ctr() + "run -d " + kImage + " bench" + std::to_string(i) + " sleep 1000");
    theirs += std::chrono::steady_clock::now() - begin;
  }
  std::printf("one start: %.1f ms, ctr run -d: %.1f ms\n", ours.count() / kStarts,
              theirs.count() / kStarts);
  const auto begin = std::chrono::steady_clock::now();
  for (int i = 1; i <= kStarts; ++i) {
    tasks.push_back(node.task(static_cast<uint64_t>(100 + i), "sleep 1000"));
  }
  node.assign(tasks);
  for (const AssignedTask& task : tasks) REQUIRE(node.is(task, TaskState::running));
  std::printf("%d starts at once: %.1f ms\n", kStarts,
              Milliseconds(std::chrono::steady_clock::now() - begin).count());
}

}  // namespace
}  // namespace skep::agent::test
