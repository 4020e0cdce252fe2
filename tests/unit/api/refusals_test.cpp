// Tests what a manager refuses: deploys that would harm data, and reads that a cluster is too large
// for.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/model/limits.hpp"
#include "daemon/api/status/cluster_snapshot.hpp"
#include "tests/unit/api/api_world.hpp"
#include "tests/unit/store/rows.hpp"

namespace skep::api::test {
namespace {

// A leader that counts how often it asks a node. None answers.
struct RefusingWorld : ManagerWorld {
  RefusingWorld() {
    cluster.leader = skep::test::node(1, "", "").id;
    cluster.open_tunnel = [this](model::NodeId) -> Result<transport::OwnedTunnel> {
      ++asked;
      return fail(ErrorKind::unavailable, "no answer");
    };
    change([](store::Draft& draft) { draft.put(model::Cluster{.id = {{1, 1}}}); });
  }

  // A service of the stack "app". Its tasks run on one node each, up to one node over the limit.
  void add(const std::string& name, uint64_t tasks, std::vector<model::Mount> mounts = {}) {
    change([&](store::Draft& draft) {
      model::ServiceSpec spec = skep::test::spec(name);
      spec.mode = model::Replicated{tasks};
      spec.labels[model::kStackLabel] = "app";
      spec.task.container.mounts = mounts;
      model::Service service = skep::test::service(++services, name);
      draft.put_spec({service.id, 1}, spec);
      draft.put(service);
      for (uint64_t slot = 1; slot <= tasks; ++slot) {
        model::Node node =
            skep::test::node(std::min<uint64_t>(slot, model::kNodesAskedMax + 1), "", "");
        node.status.state = model::NodeState::ready;
        if (node.id == cluster.leader) node.manager = model::ManagerStatus();
        if (!draft.node(node.id)) draft.put(node);
        model::Task task = skep::test::task(services << 32 | slot, services, slot);
        task.node = node.id;
        task.desired = task.status.state = model::TaskState::running;
        task.status.container = model::ContainerStatus{.pid = 1};
        draft.put(task);
      }
    });
  }

  // A dry run for one service with a mount at /data. `more` are further fields of the body.
  std::string deploy(const std::string& name, const std::string& mount,
                     const std::string& more = "") {
    return told(
        ask("POST", "/skep/v1/stacks/app/deploy?dry-run=1",
            R"({"ResolveImage":"never","Services":[{"Name":")" + name +
                R"(","TaskTemplate":{"ContainerSpec":{"Image":"a","Mounts":[{"Target":"/data",)" +
                mount + "}]}}}]" + more + "}"));
  }

  const std::string rows = R"("Type":"volume","Source":"rows")";
  uint64_t services = 0;
  size_t asked = 0;
};

TEST_CASE_METHOD(RefusingWorld, "a deploy doesn't turn a bind into an empty volume by itself") {
  add("app_db", 1, {{.type = model::MountType::bind, .source = "/srv/data", .target = "/data"}});
  CHECK_THAT(deploy("app_db", rows + R"(,"VolumeOptions":{"Labels":{"skep.stack.folder":"data"}})"),
             Catch::StartsWith("409 service app_db: its data is in /srv/data"));
  CHECK_THAT(deploy("app_db", rows),
             Catch::StartsWith("200") && Catch::Contains("/srv/data is no longer mounted"));
}

TEST_CASE_METHOD(RefusingWorld, "a renamed service doesn't start on the volume of its old self") {
  add("app_db", 1, {{.type = model::MountType::volume, .source = "rows", .target = "/data"}});
  CHECK_THAT(deploy("app_new", rows),
             Catch::StartsWith("409 app_new would write to the volume of app_db"));
  CHECK_THAT(deploy("app_new", rows, R"(,"Prune":true)"), Catch::StartsWith("200"));
  CHECK_THAT(deploy("app_new", rows + R"(,"ReadOnly":true)"), Catch::StartsWith("200"));
}

TEST_CASE_METHOD(RefusingWorld, "one deploy brings at most 3 MiB of new files", "[endurance]") {
  const auto with_files = [&](int count) {  // of 300 KiB each
    std::string list;
    for (int i = 0; i < count; ++i)
      list += R"(,{"Name":"f)" + std::to_string(i) + R"(","Data":")" + std::string(400 << 10, 'A') +
              "\"}";
    return deploy("app_db", rows, R"(,"Configs":[)" + list.substr(1) + "]");
  };
  CHECK_THAT(with_files(10), Catch::StartsWith("200"));
  CHECK_THAT(with_files(11), Catch::Contains("are over 3 MiB"));
}

TEST_CASE_METHOD(RefusingWorld,
                 "a request that would ask too many nodes asks none, and names the limit") {
  add("wide", model::kNodesAskedMax + 1);
  add("narrow", 20);
  for (const std::string request :
       {"GET /skep/v1/stats", "GET /skep/v1/stats/history?service=wide", "POST /skep/v1/net/check",
        "GET /services/wide/logs?stdout=1&follow=1"}) {
    const size_t space = request.find(' ');
    CHECK_THAT(told(ask(request.substr(0, space), request.substr(space + 1))),
               Catch::StartsWith("413") && Catch::Contains("1001 nodes, and the limit is 1000; "));
  }
  CHECK(asked == 0);

  CHECK(ask("GET", "/skep/v1/stats?service=narrow&service=removed").status == 200);
  CHECK(asked == 20);
  CHECK_THAT(ask("GET", "/skep/v1/status").body, Catch::Contains("only managers are asked"));
  CHECK(asked == 21);
}

TEST_CASE_METHOD(RefusingWorld,
                 "a watcher loses the tasks while they are too many, but keeps their counts",
                 "[endurance]") {
  add("few", 1);
  const ClusterSnapshot small = take_cluster_snapshot(cluster.store.snapshot(), {}, {});
  add("many", 50'000);
  const ClusterSnapshot large = take_cluster_snapshot(cluster.store.snapshot(), {}, {});
  CHECK_THAT(difference_line(nullptr, large), Catch::Contains(R"("TasksOver":50000)") &&
                                                  Catch::Contains(R"("Running":50000)") &&
                                                  !Catch::Contains(R"("Tasks":)"));
  CHECK_THAT(difference_line(&small, large), Catch::EndsWith(":null}}\n"));
  CHECK_THAT(difference_line(&large, small), Catch::Contains(R"("Slot":1)"));
  CHECK(difference_line(&large, take_cluster_snapshot(cluster.store.snapshot(), {}, {})).empty());
}

}  // namespace
}  // namespace skep::api::test
