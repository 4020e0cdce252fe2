// Tests global services and jobs as clients see them: specs, counts, and the tasks that they wait
// for.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "core/rules/modes.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "tests/unit/api/api_world.hpp"
#include "tests/unit/store/rows.hpp"

namespace skep::api::test {
namespace {

using model::TaskState;

// A manager with the service "web" at spec version 2. Nodes 1 and 2 are ready, 3 is drained and 4
// is down.
struct ModeWorld : ManagerWorld {
  explicit ModeWorld(model::Mode mode) {
    change([&](store::Draft& draft) {
      draft.put(model::Cluster{.id = {{1, 1}}});
      for (uint64_t i = 1; i <= 4; ++i) {
        model::Node row = skep::test::node(i, "", "node" + std::to_string(i));
        row.status.state = i == 4 ? model::NodeState::down : model::NodeState::ready;
        if (i == 3) row.spec.availability = model::NodeAvailability::drain;
        draft.put(row);
      }
      model::ServiceSpec spec = skep::test::spec("web");
      spec.mode = mode;
      model::Service service = skep::test::service(1, "web");
      service.spec_version = 2;
      if (model::is_job(mode)) service.job = model::JobStatus{2, skep::test::at(5)};
      draft.put_spec({service.id, 2}, spec);
      draft.put(service);
    });
  }

  static model::NodeId node(uint64_t number) { return skep::test::node(number, "", "").id; }

  void add(model::Slot slot, TaskState desired, TaskState state, uint64_t spec_version = 2) {
    model::Task task = skep::test::task(0, 1, 0);
    task.id = {{5, ++tasks}};  // lists are in this order
    task.slot = slot;
    if (state != TaskState::pending) task.node = slot.node ? slot.node : node(1);
    task.desired = desired;
    task.status.state = state;
    task.spec_version = spec_version;
    change([&](store::Draft& draft) {
      draft.put_spec({task.service, spec_version}, *draft.spec({task.service, 2}));
      draft.put(task);
    });
  }

  nlohmann::json list(const std::string& path, const std::string& filters) {
    return nlohmann::json::parse(ask_filtered("GET", path, filters).body);
  }
  // "DESIRED/STATE " for each task that passes the filters.
  std::string states(const std::string& filters) {
    std::string text;
    for (const nlohmann::json& task : list("/tasks", filters)) {
      text += task["DesiredState"].get<std::string>() + "/" +
              task["Status"]["State"].get<std::string>() + " ";
    }
    return text;
  }
  std::string counts() { return get("/services?status=true")[0]["ServiceStatus"].dump(); }

  uint64_t tasks = 0;
};

constexpr const char* kAwaited = R"({"_up-to-date":["true"]})";

std::string mode_as_printed(const std::string& mode) {
  const auto spec = docker_json::parse_service_spec(R"({"Mode":)" + mode + "}");
  if (!spec) return spec.error().message;
  return nlohmann::json::parse(docker_json::service_to_json(
      {.spec = std::make_shared<model::ServiceSpec>(*spec)}))["Spec"]["Mode"]
      .dump();
}

TEST_CASE("a spec has one mode, and a job's numbers get Docker's defaults") {
  CHECK(mode_as_printed(R"({"Global":{},"Replicated":null})") == R"({"Global":{}})");
  CHECK(mode_as_printed(R"({"GlobalJob":{}})") == R"({"GlobalJob":{}})");
  CHECK(mode_as_printed(R"({"ReplicatedJob":{}})") ==
        R"({"ReplicatedJob":{"MaxConcurrent":1,"TotalCompletions":1}})");
  CHECK(mode_as_printed(R"({"ReplicatedJob":{"MaxConcurrent":3}})") ==
        R"({"ReplicatedJob":{"MaxConcurrent":3,"TotalCompletions":3}})");
  CHECK(mode_as_printed(R"({"ReplicatedJob":{"TotalCompletions":3}})") ==
        R"({"ReplicatedJob":{"MaxConcurrent":1,"TotalCompletions":3}})");
  CHECK(mode_as_printed(R"({"Global":{},"Replicated":{}})") ==
        "Mode: must specify only one service mode");
  CHECK(mode_as_printed(R"({"Global":true})") == "Mode.Global: expected an object, got boolean");
}

TEST_CASE("clients wait only for the nodes on which a global service should run") {
  ModeWorld world{model::Global()};
  world.add(world.node(1), TaskState::running, TaskState::running);
  world.add(world.node(2), TaskState::running, TaskState::pending);
  world.add(world.node(3), TaskState::shutdown, TaskState::shutdown);
  world.add(world.node(4), TaskState::running, TaskState::running);
  CHECK(world.states(kAwaited) == "running/running running/pending ");
  CHECK(world.counts() == R"({"CompletedTasks":0,"DesiredTasks":2,"RunningTasks":1})");

  const nlohmann::json pending = world.list("/tasks", R"({"node":["node2"]})").at(0);
  CHECK(pending["NodeID"] == world.node(2).str());
  CHECK_FALSE(pending.contains("Slot"));
  CHECK_FALSE(pending.contains("JobIteration"));
  CHECK(world.list("/services", R"({"mode":["global"]})").size() == 1);
  CHECK(world.list("/services", R"({"mode":["replicated","global-job"]})").empty());
}

TEST_CASE("a job shows the tasks of its current run, with the desired state complete") {
  ModeWorld world{model::ReplicatedJob{.max_concurrent = 2, .total_completions = 5}};
  world.add(0, TaskState::remove, TaskState::complete, 1);
  world.add(1, TaskState::shutdown, TaskState::running);  // lost with its node
  world.add(1, TaskState::shutdown, TaskState::complete);
  world.add(0, TaskState::shutdown, TaskState::failed);
  world.add(0, TaskState::running, TaskState::running);
  CHECK(world.states(kAwaited) == "complete/complete shutdown/failed complete/running ");
  CHECK(world.states(R"({"desired-state":["complete"]})") == "complete/complete complete/running ");
  CHECK(world.counts() == R"({"CompletedTasks":1,"DesiredTasks":2,"RunningTasks":1})");

  const nlohmann::json tasks = world.get("/tasks");
  CHECK(tasks[0]["JobIteration"]["Index"] == 1);
  CHECK(tasks[4]["JobIteration"]["Index"] == 2);
  CHECK(tasks[4]["Slot"] == 0);
  const nlohmann::json job = world.get("/services/web?insertDefaults=true");
  CHECK(job["JobStatus"]["JobIteration"]["Index"] == 2);
  CHECK_FALSE(job["Spec"].contains("UpdateConfig"));
}

TEST_CASE("a global job still owes the node on which it failed, but not a drained one") {
  ModeWorld world{model::GlobalJob()};
  world.change([&](store::Draft& draft) { draft.erase(world.node(2)); });
  world.add(world.node(1), TaskState::shutdown, TaskState::failed);
  world.add(world.node(3), TaskState::shutdown, TaskState::shutdown);
  world.add(world.node(4), TaskState::shutdown, TaskState::complete);
  CHECK(world.counts() == R"({"CompletedTasks":1,"DesiredTasks":1,"RunningTasks":0})");
  CHECK(world.states(kAwaited) == "shutdown/failed complete/complete ");
}

TEST_CASE("clients also wait for the global tasks that are still to be created") {
  const bool is_job = GENERATE(false, true);
  ModeWorld world{is_job ? model::Mode(model::GlobalJob()) : model::Mode(model::Global())};
  world.add(world.node(1), TaskState::running, TaskState::running);
  if (is_job) world.add(world.node(2), TaskState::shutdown, TaskState::complete, 1);
  const nlohmann::json tasks =
      world.list("/tasks", R"({"_up-to-date":["true"],"service":["web"]})");
  CHECK(tasks.size() == 2);
  CHECK(tasks.at(1)["NodeID"] == world.node(2).str());
  CHECK(tasks.at(1)["Status"]["State"] == "pending");
  CHECK(world.counts() == R"({"CompletedTasks":0,"DesiredTasks":2,"RunningTasks":1})");
}

TEST_CASE("a node that has left is marked, and a node that has failed is not") {
  ModeWorld world{model::Global()};
  const std::string path = "/nodes/" + world.node(4).str();
  CHECK(world.get(path)["Status"].value("Left", false));
  world.change([&](store::Draft& draft) {
    model::Node failed = *draft.node(world.node(4));
    failed.status.down_since = skep::test::at(5);
    draft.put(failed);
  });
  CHECK_FALSE(world.get(path)["Status"].contains("Left"));
}

TEST_CASE("a folded list has one slot for all that are alike, and hides no odd one") {
  ModeWorld world{model::Replicated{500}};
  for (uint64_t slot = 1; slot <= 500; ++slot)
    world.add(slot, TaskState::running, slot % 5 ? TaskState::running : TaskState::pending);
  world.add(301, TaskState::shutdown, TaskState::failed);
  world.add(world.node(4), TaskState::running, TaskState::running);
  const nlohmann::json tasks = world.get("/tasks?fold=1");
  CHECK(tasks.size() < 40);
  std::map<std::string, int> slots;
  for (const nlohmann::json& task : tasks)
    slots[task["NodeDown"] == true ? "down" : task["Status"].value("State", "")] +=
        task.value("Slots", 0);
  CHECK(nlohmann::json(slots).dump() == R"({"down":1,"failed":1,"pending":100,"running":400})");
  CHECK(tasks[0]["Conditions"] == nlohmann::json::object());
}

TEST_CASE("a manager that doesn't lead shows the lease too, and it grows with the cluster") {
  ModeWorld world{model::Global()};
  CHECK(world.get("/info")["Swarm"]["NodeLease"] == 3'000'000'000);
  world.change([](store::Draft& draft) {
    draft.put(model::Cluster{.id = {{1, 1}}});
    for (uint64_t i = 5; i <= 10'000; ++i) draft.put(skep::test::node(i, "", ""));
  });
  CHECK(world.get("/info")["Swarm"]["NodeLease"] == 30'000'000'000);
}

}  // namespace
}  // namespace skep::api::test
