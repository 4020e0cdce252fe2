// Tests the container lifecycle: create, start, wait, stop, signal, remove, events and logs.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <filesystem>
#include <future>
#include <sstream>

#include "tests/integration/runtime_plugin/world.hpp"

namespace skep::test {

namespace {

// The types of a container's events, in order.
std::vector<std::string> types_of(const std::vector<json>& items, const std::string& id) {
  std::vector<std::string> types;
  for (const json& item : items) {
    if (item.value("id", "") == id && !item.contains("exec_id")) types.push_back(item.at("type"));
  }
  return types;
}

}  // namespace

TEST_CASE_METHOD(WithDriver, "a container runs and reports its exit code and original request") {
  const std::string id = world.new_id();
  const json request = world.request(id, "exit 42");
  const json made = ok(runtime.create, request);
  CHECK(made.at("image_id").get<std::string>().starts_with("sha256:"));
  CHECK(inspect(id).at("state") == "created");

  const OperationPtr first = plugin->begin(runtime.wait, {{"id", id}});
  const OperationPtr second = plugin->begin(runtime.wait, {{"id", id}});
  const json started = ok(runtime.start, {{"id", id}});
  CHECK(started.at("pid").get<int>() > 1);
  CHECK(first->finish().reply.at("exit_code") == 42);
  CHECK(second->finish().reply.at("exit_code") == 42);
  CHECK(call(runtime.wait, {{"id", id}}).reply.at("exit_code") == 42);

  const json seen = inspect(id);
  CHECK(seen.at("state") == "stopped");
  CHECK(seen.at("exit_code") == 42);
  CHECK(seen.at("spec") == request);
  CHECK(seen.at("started_at") == started.at("started_at"));
  CHECK(seen.at("finished_at").get<std::string>() > seen.at("started_at").get<std::string>());
  remove(id);
  CHECK(call(runtime.wait, {{"id", id}}).status == SKEP_E_NOTFOUND);
  CHECK(call(runtime.inspect, {{"id", id}}).status == SKEP_E_NOTFOUND);
}

TEST_CASE_METHOD(WithDriver,
                 "create is idempotent and rejects a different request with the same id") {
  const std::string id = world.new_id();
  json request = world.request(id, "sleep 60");
  const Outcome first = call(runtime.create, request);
  const json again = ok(runtime.create, request);
  CHECK(again == first.reply);
  request["hostname"] = "other";
  CHECK(call(runtime.create, request).status == SKEP_E_EXISTS);
  ok(runtime.start, {{"id", id}});
  ok(runtime.start, {{"id", id}});
  remove(id);
}

TEST_CASE_METHOD(WithDriver,
                 "events arrive in order after a gap item and exclude foreign containers") {
  const OperationPtr events = plugin->begin(runtime.events, json::object());
  events->item(0, [](const json& item) { return item.at("type") == "gap"; });
  world.shell(ctr + "run --rm " + kImageName + " stranger /bin/true");
  const std::string id = run("true");
  call(runtime.wait, {{"id", id}});
  remove(id);
  events->item(0, [&](const json& item) {
    return item.value("id", "") == id && item.at("type") == "delete";
  });
  const std::vector<std::string> expected = {"create", "start", "exit", "delete"};
  CHECK(types_of(events->items(), id) == expected);
  CHECK(types_of(events->items(), "stranger").empty());
  events->cancel();
  CHECK(events->finish().status == SKEP_E_CANCELLED);
}

TEST_CASE_METHOD(WithDriver, "stop lets a program exit within the grace period") {
  const std::string id = run_trapping("trap 'exit 7' TERM");
  ok(runtime.stop, {{"id", id}, {"grace_ms", 20'000}});
  CHECK(inspect(id).at("exit_code") == 7);
  ok(runtime.stop, {{"id", id}, {"grace_ms", 0}});
  remove(id);
  ok(runtime.stop, {{"id", id}, {"grace_ms", 0}});
}

TEST_CASE_METHOD(WithDriver,
                 "stop kills a program that ignores the signal after the grace period") {
  const std::string id = run_trapping("trap '' TERM");
  ok(runtime.stop, {{"id", id}, {"grace_ms", 300}});
  CHECK(inspect(id).at("exit_code") == 137);
  remove(id);
}

TEST_CASE_METHOD(WithDriver, "a signal reaches a running program and fails for an exited one") {
  const std::string id = run_trapping("trap 'exit 9' HUP");
  ok(runtime.signal, {{"id", id}, {"signal", "SIGHUP"}});
  CHECK(call(runtime.wait, {{"id", id}}).reply.at("exit_code") == 9);
  CHECK(call(runtime.signal, {{"id", id}, {"signal", "1"}}).status == SKEP_E_PRECONDITION);
  CHECK(call(runtime.signal, {{"id", id}, {"signal", "NO"}}).status == SKEP_E_INVALID);
  remove(id);
}

TEST_CASE_METHOD(WithDriver,
                 "remove refuses a running container unless forced, and leaves nothing") {
  const std::string id = run("sleep 60");
  CHECK(call(runtime.remove, {{"id", id}, {"force", false}}).status == SKEP_E_PRECONDITION);
  ok(runtime.remove, {{"id", id}, {"force", true}});
  ok(runtime.remove, {{"id", id}, {"force", true}});
  CHECK(world.shell("find /sys/fs/cgroup -type d -name '" + id + "'").empty());
  const std::string left = world.shell(ctr + "containers ls; " + ctr + "tasks ls; " + ctr +
                                       "snapshots ls; " + ctr + "leases ls");
  CHECK(left.find(id) == std::string::npos);
}

TEST_CASE_METHOD(WithDriver,
                 "a missing or non-executable program fails with the reason and leaks nothing") {
  for (const auto& [program, status] :
       {std::pair("no-such-program", SKEP_E_NOCOMMAND), std::pair("/etc/plain", SKEP_E_NOEXEC)}) {
    const std::string id = world.new_id();
    json request = world.request(id, "");
    request["command"] = {program};
    const Outcome outcome = call(runtime.create, request);
    INFO(outcome.error);
    CHECK(outcome.status == status);
    CHECK(outcome.error.starts_with("exec: \""));
    CHECK(call(runtime.inspect, {{"id", id}}).status == SKEP_E_NOTFOUND);
    CHECK(world.shell(ctr + "snapshots ls").find(id) == std::string::npos);
    CHECK(world.shell("find /sys/fs/cgroup -type d -name '" + id + "'").empty());
  }
}

TEST_CASE_METHOD(WithDriver, "the error for a missing image names it") {
  json request = world.request(world.new_id(), "true");
  request["image"] = "docker.io/library/nothing:9";
  const Outcome outcome = call(runtime.create, request);
  CHECK(outcome.status == SKEP_E_NOTFOUND);
  CHECK(outcome.error == "No such image: docker.io/library/nothing:9");
}

TEST_CASE_METHOD(WithDriver, "twenty containers are created concurrently") {
  std::vector<std::string> ids;
  for (int i = 0; i < 20; ++i) ids.push_back(world.new_id());
  std::vector<std::future<Outcome>> started;
  for (const std::string& id : ids) {
    started.push_back(std::async(std::launch::async, [this, id] {
      Outcome outcome = call(runtime.create, world.request(id, "exit 3"));
      return outcome.ok() ? call(runtime.start, {{"id", id}}) : outcome;
    }));
  }
  for (auto& one : started) {
    const Outcome outcome = one.get();
    INFO(outcome.error);
    CHECK(outcome.ok());
  }
  for (const std::string& id : ids) {
    CHECK(call(runtime.wait, {{"id", id}}).reply.at("exit_code") == 3);
    remove(id);
  }
}

TEST_CASE_METHOD(WithDriver, "the log has each line with its time and stream") {
  const std::string id =
      run("echo 'out \"quoted\"'; echo err >&2; printf tail; head -c 20000 /dev/zero >&2");
  call(runtime.wait, {{"id", id}});
  remove(id);  // stops the logger, completing the file
  std::string out;
  std::string err;
  std::istringstream lines(world.log_of(id));
  for (std::string line; std::getline(lines, line);) {
    const json entry = json::parse(line);
    CHECK(entry.at("time").get<std::string>().size() == 30);
    (entry.at("stream") == "stdout" ? out : err) += entry.at("log").get<std::string>();
    CHECK(entry.at("log").get<std::string>().size() <= 16384);
  }
  CHECK(out == "out \"quoted\"\ntail");
  CHECK(err == "err\n" + std::string(20000, '\0'));
}

TEST_CASE_METHOD(WithDriver, "a log is rotated by size and keeps the configured number of files") {
  const std::string id = world.new_id();
  json request = world.request(id, "yes 0123456789012345678901234567890123456789 | head -n 2000");
  request["log"]["max_bytes"] = 20'000;
  request["log"]["max_files"] = 3;
  start(request);
  call(runtime.wait, {{"id", id}});
  remove(id);
  const std::filesystem::path dir = request["log"]["dir"].get<std::string>();
  const std::string current = dir.filename().string().substr(0, 64) + "-json.log";
  for (const std::string& name : {current, current + ".1", current + ".2"}) {
    REQUIRE(std::filesystem::exists(dir / name));
    CHECK(std::filesystem::file_size(dir / name) <= 20'000);
  }
  CHECK_FALSE(std::filesystem::exists(dir / (current + ".3")));
}

TEST_CASE_METHOD(WithDriver, "user names, environment, hostname and limits reach the program") {
  const std::string id = world.new_id();
  json request = world.request(id, "id; hostname; echo $FROM_IMAGE $MINE; cat /proc/self/cgroup");
  request["user"] = "alice";
  request["env"] = {"MINE=also"};
  request["resources"] = {{"nano_cpus", 500'000'000}, {"memory_bytes", 32 << 20}, {"pids", 20}};
  start(request);
  call(runtime.wait, {{"id", id}});
  remove(id);
  const std::string log = world.log_of(id);
  CHECK(log.find("uid=1000(alice) gid=1001(alice) groups=1001(alice),2000(friends)") !=
        std::string::npos);
  CHECK(log.find("tiny\\n") != std::string::npos);
  CHECK(log.find("yes also") != std::string::npos);
  CHECK(log.find("/" + id) != std::string::npos);
}

TEST_CASE_METHOD(WithDriver, "an OOM kill is reported, and stats show a running program") {
  const std::string id = world.new_id();
  json request = world.request(id, "x=0123456789; while :; do x=$x$x; done");
  request["resources"] = {{"memory_bytes", 16 << 20}};
  start(request);
  const Outcome ended = call(runtime.wait, {{"id", id}});
  CHECK(ended.reply.at("exit_code") == 137);
  CHECK(ended.reply.at("oom_killed") == true);
  remove(id);

  const std::string other = run("sleep 60");
  const json stats = ok(runtime.stats, {{"ids", {other, std::string(64, 'f')}}});
  REQUIRE(stats.at("stats").size() == 1);
  CHECK(stats.at("stats")[0].at("memory_bytes").get<uint64_t>() > 0);
  CHECK(stats.at("stats")[0].at("pids").get<uint64_t>() >= 1);
  remove(other);
}

}  // namespace skep::test
