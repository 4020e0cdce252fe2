// Tests that running containers outlive both the driver and containerd.
// SPDX-License-Identifier: Apache-2.0
#include <unistd.h>

#include <catch2/catch.hpp>
#include <csignal>
#include <filesystem>
#include <functional>
#include <thread>

#include "tests/integration/runtime_plugin/world.hpp"

namespace skep::test {

namespace {
void wait_until(const std::function<bool()>& holds) {
  const auto deadline = std::chrono::steady_clock::now() + 40s;
  while (!holds()) {
    REQUIRE(std::chrono::steady_clock::now() < deadline);
    std::this_thread::sleep_for(20ms);
  }
}

json find(const json& list, const std::string& id) {
  for (const json& one : list.at("containers")) {
    if (one.at("id") == id) return one;
  }
  return json();
}
}  // namespace

TEST_CASE_METHOD(
    WithDriver,
    "a driver in another process lists running containers, and a new one can wait for them") {
  const std::string id = run("trap 'exit 6' TERM; echo up; while :; do sleep 0.05; done");
  const std::string ended = run("exit 11");
  call(runtime.wait, {{"id", ended}});
  const json before = inspect(id);
  plugin.reset();

  const json list = json::parse(world.shell("/proc/" + std::to_string(getpid()) + "/exe list " +
                                            world.folder() + " " + world.folder() + "/c.sock"));
  CHECK(find(list, id) == before);
  CHECK(find(list, ended).at("exit_code") == 11);

  plugin = world.plugin();
  ok(base.restore, {{"id", id}, {"handle", {{"version", 1}}}});
  CHECK(call(base.restore, {{"id", "gone"}, {"handle", nullptr}}).status == SKEP_E_NOTFOUND);
  ok(base.restore_done, {{"ids", {id, ended}}});
  // Regression: the driver removed running containers' root file systems, so they couldn't open
  // files.
  const std::string snapshots = world.shell(ctr + "snapshots ls");
  CHECK(snapshots.find(id) != std::string::npos);
  CHECK(snapshots.find(ended) != std::string::npos);
  const OperationPtr wait = plugin->begin(runtime.wait, {{"id", id}});
  CHECK(call(runtime.wait, {{"id", ended}}).reply.at("exit_code") == 11);
  ok(runtime.stop, {{"id", id}, {"grace_ms", 20'000}});
  CHECK(wait->finish().reply.at("exit_code") == 6);
  remove(id);
  remove(ended);
}

TEST_CASE_METHOD(WithDriver, "running containers survive a containerd restart") {
  const OperationPtr health = plugin->begin(runtime.fingerprint, json::object());
  const OperationPtr events = plugin->begin(runtime.events, json::object());
  size_t next_event = events->item(0, [](const json& e) { return e.at("type") == "gap"; }).second;
  const std::string stays = run("while :; do echo tick; sleep 0.05; done");
  const std::string ends = run("sleep 1; exit 21");
  const json pid = inspect(stays).at("pid");
  const json ending = inspect(ends).at("pid");
  const OperationPtr wait = plugin->begin(runtime.wait, {{"id", ends}});

  world.kill_containerd();
  auto [bad, next] = health->item(1, [](const json& item) { return !item.at("healthy"); });
  CHECK(bad.at("reason").get<std::string>().find("does not answer") != std::string::npos);
  CHECK(wait->finish().status == SKEP_E_UNAVAILABLE);
  CHECK(call(runtime.list, json::object()).status == SKEP_E_UNAVAILABLE);
  CHECK(call(base.probe, json::object()).reply.at("state") == "not_ready");
  // One container exits unobserved.
  const auto deadline = std::chrono::steady_clock::now() + 10s;
  while (kill(ending.get<pid_t>(), 0) == 0) {
    REQUIRE(std::chrono::steady_clock::now() < deadline);
    std::this_thread::sleep_for(20ms);
  }
  world.start_containerd();

  health->item(next, [](const json& item) { return item.at("healthy").get<bool>(); });
  events->item(next_event, [](const json& e) { return e.at("type") == "gap"; });
  // As it starts, containerd 2 deletes each shim that has no process, with its exit code.
  const bool forgets = world.shell("containerd --version").find(" 1.") == std::string::npos;
  const json exit = call(runtime.wait, {{"id", ends}}).reply;
  CHECK(exit.at("exit_code") == (forgets ? 255 : 21));
  CHECK(exit.contains("lost") == forgets);
  const json now = inspect(stays);
  CHECK(now.at("state") == "running");
  CHECK(now.at("pid") == pid);
  const size_t logged = world.log_of(stays).size();
  while (world.log_of(stays).size() <= logged) std::this_thread::sleep_for(10ms);
  ok(runtime.stop, {{"id", stays}, {"grace_ms", 0}});
  events->item(next_event,
               [&](const json& e) { return e.at("type") == "exit" && e.value("id", "") == stays; });
  remove(stays);
  remove(ends);
}

TEST_CASE_METHOD(WithDriver,
                 "the next restore cleans up a pull interrupted by a containerd crash") {
  const SlowRegistry registry;
  const OperationPtr pull =
      plugin->begin(images.pull, {{"image", registry.image("cut-3-40-100000")}});
  const auto unpacking = [&] {
    return world.shell(ctr + "snapshots ls").find("extract-") != std::string::npos;
  };
  wait_until(unpacking);
  world.kill_containerd();
  CHECK(pull->finish().status == SKEP_E_UNAVAILABLE);
  plugin.reset();
  world.start_containerd();
  REQUIRE(unpacking());

  plugin = world.plugin();
  ok(base.restore_done, {{"ids", json::array()}});
  wait_until([&] { return !unpacking(); });
  wait_until(
      [&] { return world.shell(ctr + "leases ls").find("io.skep.node") == std::string::npos; });
}

TEST_CASE_METHOD(WithDriver,
                 "if containerd is down during restore, orphans are removed when it returns") {
  world.shell(ctr + "snapshots prepare nobody-owns-it");
  world.shell(ctr + "snapshots label nobody-owns-it io.skep.node=node-1");
  const auto there = [&] {
    return world.shell(ctr + "snapshots ls").find("nobody-owns-it") != std::string::npos;
  };
  REQUIRE(there());
  world.kill_containerd();
  ok(base.restore_done, {{"ids", json::array()}});
  world.start_containerd();
  wait_until([&] { return !there(); });
}

TEST_CASE_METHOD(WithDriver,
                 "a restore does not wait for containerd to undo an interrupted create") {
  const std::string id = world.new_id();
  const std::string bundle = "/run/containerd/io.containerd.runtime.v2.task/k8s.io/" + id;
  world.shell(ctr + "leases create --id skep-" + id +
              " io.skep.node=node-1 io.skep.container=" + id);
  std::filesystem::create_directories(bundle + "/rootfs");
  world.shell("mount -t tmpfs root " + bundle + "/rootfs");

  ok(base.restore_done, {{"ids", json::array()}});
  CHECK(std::filesystem::exists(bundle));
  remove(run("exit 0"));

  wait_until(
      [&] { return world.shell(ctr + "leases ls").find("io.skep.node") == std::string::npos; });
  CHECK_FALSE(std::filesystem::exists(bundle));
}

// Regression: a root stayed mounted when a busy containerd gave up undoing a create.
TEST_CASE_METHOD(WithDriver,
                 "a create that fails leaves no root mounted, even if containerd does") {
  const std::string id = world.new_id();
  const std::string bundle = "/run/containerd/io.containerd.runtime.v2.task/k8s.io/" + id;
  std::filesystem::create_directories(bundle + "/rootfs");
  world.shell("mount -t tmpfs root " + bundle + "/rootfs");
  json request = world.request(id, "");
  request["command"] = {"/no/such/program"};
  CHECK(call(runtime.create, request).status == SKEP_E_NOCOMMAND);
  CHECK_FALSE(std::filesystem::exists(bundle));
}

TEST_CASE_METHOD(WithDriver, "remove succeeds only when the container's cgroup is gone") {
  const std::string id = run("sleep 60");
  world.shell(ctr + "tasks rm -f " + id);
  const std::string root =
      std::filesystem::exists("/sys/fs/cgroup/pids") ? "/sys/fs/cgroup/pids" : "/sys/fs/cgroup";
  const std::string cgroup =
      root + world.request(id, "").at("cgroup_parent").get<std::string>() + "/" + id;
  std::filesystem::create_directories(cgroup);

  SECTION("a process left in the cgroup by an interrupted runc is killed") {
    world.shell("sleep 60 >/dev/null 2>&1 & echo $! >" + cgroup + "/cgroup.procs");
  }
  SECTION("a cgroup that stays busy is reported, and a retry still finds it") {
    world.shell("mount --bind " + cgroup + " " + cgroup);
    CHECK(call(runtime.remove, {{"id", id}}).status == SKEP_E_BUSY);
    world.shell("umount " + cgroup);
  }

  remove(id);
  CHECK_FALSE(std::filesystem::exists(cgroup));
}

TEST_CASE_METHOD(
    WithDriver,
    "a container whose start was only recorded before a driver crash counts as never run") {
  const std::string id = world.new_id();
  ok(runtime.create, world.request(id, "exit 0"));
  world.shell("mkdir -p " + world.folder() + "/data/started && echo 2026-01-01T00:00:00Z life > " +
              world.folder() + "/data/started/" + id);
  ok(runtime.stop, {{"id", id}, {"grace_ms", 0}});
  const Outcome late = call(runtime.start, {{"id", id}});
  CHECK(late.status == SKEP_E_PRECONDITION);
  const json seen = inspect(id);
  CHECK(seen.at("state") == "stopped");
  CHECK_FALSE(seen.contains("started_at"));
  remove(id);
}

TEST_CASE_METHOD(WithDriver, "a created container is not running and can't be killed by a signal") {
  const std::string id = world.new_id();
  ok(runtime.create, world.request(id, "sleep 60"));
  const Outcome sent = call(runtime.signal, {{"id", id}, {"signal", "KILL"}});
  CHECK(sent.status == SKEP_E_PRECONDITION);
  CHECK(sent.error == "Container " + id + " is not running");
  ok(runtime.start, {{"id", id}});
  ok(runtime.signal, {{"id", id}, {"signal", "KILL"}});
  CHECK(call(runtime.wait, {{"id", id}}).reply.at("exit_code") == 137);
  remove(id);
}

TEST_CASE_METHOD(WithDriver,
                 "a lost container reports whether its shim was killed or the node restarted") {
  const std::string id = run("while :; do sleep 0.05; done");
  const json pid = inspect(id).at("pid");
  const std::string start_file = world.folder() + "/data/started/" + id;
  const std::string shim = "$(awk '{print $4}' /proc/" + std::to_string(pid.get<int>()) + "/stat)";
  world.shell("kill -9 " + shim);
  json end = call(runtime.wait, {{"id", id}}).reply;
  const auto deadline = std::chrono::steady_clock::now() + 10s;
  while (!end.contains("lost")) {  // the wait may have been cut off with the shim
    REQUIRE(std::chrono::steady_clock::now() < deadline);
    end = call(runtime.wait, {{"id", id}}).reply;
  }
  CHECK(end.at("exit_code") == 255);
  CHECK(end.at("lost") == "the container's shim was killed while the task ran");
  world.shell("sed -i 's|/.*|/of-an-earlier-boot|' " + start_file);
  end = call(runtime.wait, {{"id", id}}).reply;
  CHECK(end.at("lost") == "the node was restarted while the task ran");
  remove(id);
}

TEST_CASE_METHOD(WithDriver,
                 "an unknown field is rejected by name, and a dead socket is reported") {
  Plugin wrong({{"adress", "/x"}}, "node-1", world.folder() + "/data");
  CHECK(wrong.configured.status == SKEP_E_INVALID);
  CHECK(wrong.configured.error == "config.adress: unknown field");
  Plugin dead({{"address", world.folder() + "/nobody.sock"}}, "node-1", world.folder() + "/data");
  REQUIRE(dead.configured.ok());
  const OperationPtr health = dead.begin(dead.runtime->fingerprint, json::object());
  CHECK(health->item(0, [](const json&) { return true; }).first.at("healthy") == false);
  CHECK(dead.call(dead.runtime->list, json::object()).status == SKEP_E_UNAVAILABLE);
}

}  // namespace skep::test
