// Tests when a deploy counts as done, and when as failed.
// SPDX-License-Identifier: Apache-2.0
#include "cli/stack/rollout.hpp"

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "core/base/text.hpp"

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
        task["ID"] = name + ".1";
        task["ServiceID"] = name;
        task["Slots"] = slots;
        if (state == "pending") task["Conditions"]["fits_no_node"] = "";
        if (state == "starting") task["Conditions"]["awaits_listener"] = "waiting for a listener";
        if (name == "app" && !warning.empty())
          task["Conditions"]["required_ports_closed"] = warning;
        task["Version"]["Index"] = version;
        task["DesiredState"] = model::is_among(state, "failed complete") ? "shutdown" : "running";
        task["Status"]["State"] = state;
        task["Status"]["Err"] = state == "failed"    ? "exit 1"
                                : state == "pending" ? "no suitable node"
                                : name == "app"      ? warning
                                                     : "";
      }
    }
    const ProgressStep step = rollout.step(services, tasks, at(second));
    return step.end == ProgressEnd::succeeded ? "up"
           : step.end == ProgressEnd::waiting ? "waiting"
                                              : step.failure;
  }

  std::string warning;  // about the closed ports of app's running tasks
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

TEST_CASE_METHOD(WatchedStack, "a deploy says that a task waits for a listener on its port") {
  CHECK(poll(601, "starting") == "app wasn't up in time: 0/1, waiting for a listener");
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

// A deploy that edits the label skep.https of `app`, whose running task then has a closed port.
struct ClosedSite : WatchedStack {
  ClosedSite() { warning = "has closed port 81"; }
  void begin(Rollout::Kind kind = Rollout::Kind::deploy) {
    rollout = {kind, changes, before, at(600)};
  }

  Json changes = Json::parse(R"([
      {"Kind":"service","Name":"app","Action":"update",
       "Fields":[{"Path":"Labels.skep.https","Before":"a.test:80","After":"a.test:81"}]},
      {"Kind":"service","Name":"db","Action":"keep"}])");
  Json before = Json::parse(R"([{"ID":"app.1","Status":{"State":"running"}}])");
};

TEST_CASE_METHOD(ClosedSite, "a task that listened on the label's previous port has ten seconds") {
  begin();
  poll(0, "running");
  CHECK(poll(10, "running") == "waiting");
  CHECK(poll(11, "running").starts_with("app has failed: a task " + warning));
}

TEST_CASE_METHOD(ClosedSite, "a task that may still be starting has until the deadline to listen") {
  SECTION("a new replica") {
    before[0]["ID"] = "app.2";
  }
  SECTION("one that was starting") {
    before[0]["Status"]["State"] = "starting";
  }
  SECTION("one that didn't listen yet") {
    before[0]["Status"]["Err"] = warning;
  }
  SECTION("one that had no label") {
    changes[0]["Fields"][0].erase("Before");
  }
  SECTION("one whose label stays") {
    changes[0]["Fields"][0]["Path"] = "Labels.team";
  }
  SECTION("one that may have a new sidecar") {
    changes[1]["Action"] = "create";
  }
  SECTION("in a deploy that changes nothing") {
    changes[0] = {{"Kind", "service"}, {"Name", "app"}, {"Action", "keep"}};
  }
  begin();
  CHECK(poll(0, "running") == "waiting");
  CHECK(poll(599, "running") == "waiting");
  CHECK(poll(600, "running").starts_with("app wasn't up in time: 0/1, a task " + warning));
}

TEST_CASE_METHOD(ClosedSite, "a site's monitor period begins when it listens") {
  poll(0, "running");
  warning.clear();
  CHECK(poll(30, "running") == "waiting");
  CHECK(poll(35, "running") == "up");
}

TEST_CASE_METHOD(ClosedSite,
                 "a closed port fails neither a rollback nor another service's deploy") {
  SECTION("a rollback") {
    begin(Rollout::Kind::rollback);
  }
  SECTION("another service's deploy") {
    changes[0] = {{"Kind", "service"}, {"Name", "app"}, {"Action", "keep"}};
    changes[1]["Action"] = "update";
    begin();
  }
  poll(0, "running");
  CHECK(poll(5, "running") == "up");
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
