// Tests when a deploy counts as done, and when as failed.
// SPDX-License-Identifier: Apache-2.0
#include "cli/stack/rollout.hpp"

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "core/base/text.hpp"
#include "core/rules/https_label.hpp"

namespace skep::cli {
namespace {

// The new service `app` and the unchanged `db`, with one replica each. The deadline is at 600 s.
struct WatchedStack {
  static model::WallTime at(int second) {
    return model::WallTime{1} + std::chrono::seconds(second);
  }

  // Each argument has the states of a slot's tasks, oldest first. Returns "up", "waiting" or the
  // failure.
  std::string poll(int second, const std::string& app, const std::string& db = "running") {
    Json services, tasks;
    for (const std::string name : {"app", "db"}) {
      Json& service = services.emplace_back();
      service["ID"] = name;
      service["Spec"]["Name"] = name;
      service["ServiceStatus"]["DesiredTasks"] = replicas;
      service["ServiceStatus"]["RunningTasks"] = nodes_answer ? slots : 0;
      for (const std::string& state : model::split(name == "app" ? app : db, ' ')) {
        Json& task = tasks.emplace_back();
        task["ServiceID"] = name;
        task["Slots"] = slots;
        task["FitsNoNode"] = state == "pending";
        task["Version"]["Index"] = version;
        task["DesiredState"] = model::is_among(state, "failed complete") ? "shutdown" : "running";
        task["Status"]["State"] = state;
        task["Status"]["Err"] = state == "failed"    ? "exit 1"
                                : state == "pending" ? "no suitable node"
                                                     : warning;
      }
    }
    const ProgressStep step = rollout.step(services, tasks, at(second));
    return step.end == ProgressEnd::succeeded ? "up"
           : step.end == ProgressEnd::waiting ? "waiting"
                                              : step.failure;
  }

  std::string warning;  // of the running tasks
  bool nodes_answer = true;
  int replicas = 1, slots = 1, version = 8;
  Rollout rollout{Rollout::Kind::deploy,
                  Json::parse(R"([{"Kind":"service","Name":"app","Action":"create"},
                                  {"Kind":"service","Name":"db","Action":"keep"}])"),
                  Json::parse(R"([{"Version":{"Index":7}}])"), at(600)};
};

TEST_CASE_METHOD(WatchedStack,
                 "a new service may crash twice, but must then run for its monitor period") {
  CHECK(poll(0, "running") == "waiting");
  CHECK(poll(6, "failed running") == "waiting");
  CHECK(poll(12, "failed failed running") == "waiting");
  SECTION("it stays up") {
    CHECK(poll(17, "failed failed running") == "up");
  }
  SECTION("it crashes again") {
    CHECK(poll(14, "failed failed failed ready") == "app has failed: exit 1");
  }
}

TEST_CASE_METHOD(WatchedStack, "a program that isn't restarted is judged by its exit code") {
  CHECK(poll(0, "complete") == "up");
  CHECK(poll(0, "failed") == "app has failed: exit 1");
}

TEST_CASE_METHOD(WatchedStack,
                 "a slow pull has until the deadline, and a task without a node half a minute") {
  CHECK(poll(0, "pending") == "waiting");
  CHECK(poll(31, "pending") == "app has failed: no suitable node");
  CHECK(poll(599, "preparing") == "waiting");
  CHECK(poll(600, "preparing") == "app wasn't up in time: 0/1, preparing");
}

TEST_CASE_METHOD(WatchedStack, "an unchanged service fails a deploy only if it was up before") {
  const bool was_up = GENERATE(true, false);
  CHECK(poll(0, "running", was_up ? "running" : "failed") == "waiting");
  CHECK(poll(5, "running", "failed") == (was_up ? "db has failed: exit 1" : "up"));
}

TEST_CASE_METHOD(WatchedStack, "a changed site is up only when it listens on its label's port") {
  warning = std::string(model::kSitePortsClosed) + " 81";
  SECTION("new tasks have until the deadline") {
    CHECK(poll(0, "running") == "waiting");
    CHECK(poll(599, "running") == "waiting");
    CHECK(poll(600, "running").starts_with("app wasn't up in time: a task " + warning));
    warning.clear();
    CHECK(poll(600, "running") == "up");
  }
  SECTION("tasks that were running have ten seconds, but not in a rollback") {
    const auto kind = GENERATE(Rollout::Kind::deploy, Rollout::Kind::rollback);
    rollout = {
        kind, Json::parse(R"([{"Kind":"service","Name":"app","Action":"update"}])"), {}, at(600)};
    poll(0, "running");
    CHECK(poll(10, "running") == (kind == Rollout::Kind::deploy ? "waiting" : "up"));
    CHECK(poll(11, "running")
              .starts_with(kind == Rollout::Kind::deploy ? "app has failed: a task " + warning
                                                         : "up"));
  }
  SECTION("an unchanged site doesn't fail the deploy") {
    rollout = {Rollout::Kind::deploy,
               Json::parse(R"([{"Kind":"service","Name":"app","Action":"keep"}])"),
               {},
               at(600)};
    CHECK(poll(0, "running") == "up");
  }
}

TEST_CASE_METHOD(WatchedStack, "a task on a node that is down isn't up") {
  nodes_answer = false;
  CHECK(poll(0, "running") == "waiting");
  CHECK(poll(9, "running") == "waiting");
}

TEST_CASE_METHOD(WatchedStack, "a large service is up only when all its slots exist and run") {
  replicas = 5000;
  slots = 1500;
  CHECK(poll(0, "running") == "waiting");
  CHECK(poll(9, "running") == "waiting");
  slots = 5000;
  CHECK(poll(10, "running") == "waiting");
  CHECK(poll(15, "running") == "up");
}

TEST_CASE_METHOD(WatchedStack,
                 "failures from before a deploy don't count, even if they weren't listed") {
  version = 7;
  CHECK(poll(0, "failed failed failed ready") == "waiting");
}

}  // namespace
}  // namespace skep::cli
