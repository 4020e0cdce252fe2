// When `skep machine` may restart or remove a node.
// SPDX-License-Identifier: Apache-2.0
#include <unistd.h>

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "cli/machine/known_machines.hpp"
#include "cli/machine/safety.hpp"
#include "core/base/ids.hpp"
#include "tests/unit/temporary_folder.hpp"

using namespace skep;
using namespace skep::cli::machine;
using cli::Json;

namespace {

// A node for each letter: a leader, a follower, a manager that is unreachable or shuts down, or a worker. The ids count from 0.
Nodes nodes_of(std::string_view kinds) {
  Nodes nodes;
  for (const char kind : kinds) {
    Json node = {{"ID", std::to_string(nodes.size())}};
    node["Description"]["Hostname"] = std::string(1, kind);
    node["Status"]["State"] = "ready";
    if (kind == 's') node["Status"]["ShuttingDown"] = true;
    if (kind != 'w') {
      node["ManagerStatus"] = {{"Addr", "10.1.0.1:2377"},
                               {"Leader", kind == 'l'},
                               {"Reachability", kind == 'u' ? "unreachable" : "reachable"}};
    }
    nodes.push_back(parse_node(node));
  }
  return nodes;
}

// A service of three replicas, and a problem of this check of `skep status`.
Health health_with(int running, const char* check = "disks", const char* restart = "any") {
  Json service = {{"ID", "web"}};
  service["ServiceStatus"] = {{"RunningTasks", running}, {"DesiredTasks", 3}};
  service["Spec"]["TaskTemplate"]["RestartPolicy"]["Condition"] = restart;
  Json status;
  status["Problems"][0]["Check"] = check;
  return parse_health(Json::array({service}), status);
}

}  // namespace

TEST_CASE("broken nodes go first, then workers and followers, and the leader last") {
  std::string order;
  for (const Node& node : in_safe_order(nodes_of("lfwuw"))) order += node.name;
  CHECK(order == "uwwfl");
}

TEST_CASE("a node is spared only if a majority of the managers is reachable without it") {
  for (const char* kinds : {"lff", "ulf", "wl", "wlfu", "flffu", "flff"})
    CHECK(keeps_quorum(nodes_of(kinds), "0"));
  for (const char* kinds : {"lww", "fl", "flu", "fls", "flfu", "flfuu"})
    CHECK_FALSE(keeps_quorum(nodes_of(kinds), "0"));
}

TEST_CASE("the advice on few managers names the workers that would make three") {
  CHECK(advice_on_few_managers(nodes_of("lwww")).ends_with("run `skep node promote w w`."));
  CHECK(advice_on_few_managers(nodes_of("lfw")).ends_with("run `skep node promote w`."));
  CHECK(advice_on_few_managers(nodes_of("lf")).ends_with("with `skep machine add`."));
}

TEST_CASE("a cluster is healthy once its tasks are back, and old problems count unless ignored") {
  using enum OldProblems;
  CHECK(is_healthy(health_with(3), health_with(3), count));
  CHECK_FALSE(is_healthy(health_with(2), health_with(2), count));
  CHECK(is_healthy(health_with(2), health_with(2), ignore));
  CHECK_FALSE(is_healthy(health_with(1), health_with(2), ignore));
  CHECK_FALSE(is_healthy(health_with(3, "nodes"), health_with(3, "nodes"), count));
  CHECK(is_healthy(health_with(3, "nodes"), health_with(3, "nodes"), ignore));
  CHECK_FALSE(is_healthy(health_with(3, "networks"), health_with(3, "nodes"), ignore));
  const Health finished = health_with(0, "disks", "on-failure");
  CHECK(is_healthy(finished, finished, count));
  CHECK_FALSE(is_healthy(finished, health_with(3), count));
}

TEST_CASE("an ssh target that now leads to another machine isn't touched") {
  Node node = nodes_of("w").front();
  node.id = "";  // a hostile manager's answer, which every certificate contains
  CHECK_FALSE(is_same_node(node, {.state = "active", .node = "1", .certificate = "CN=1"}));
  node.id = model::NodeId{{7, 7}}.str();
  CHECK(is_same_node(node, {.state = "active", .node = node.id}));
  CHECK_FALSE(is_same_node(node, {.state = "active", .node = "1"}));
  CHECK(is_same_node(node, {.state = "stopped", .certificate = "CN=" + node.id}));
  CHECK_FALSE(is_same_node(node, {}));
  node.is_absent = true;
  CHECK_FALSE(is_same_node(node, {.state = "locked", .certificate = "CN=1"}));
  CHECK(is_same_node(node, {}));
}

TEST_CASE("only volumes whose data is nowhere else prevent a removal") {
  const Json volumes = Json::parse(R"({"Volumes": [{"Name": "db", "Scope": "local"},
      {"Name": "disk", "Driver": "mine", "Scope": "local"}, {"Name": "labelled"},
      {"Name": "bound", "Options": {"type": "none", "o": "bind", "device": "/srv/x"}},
      {"Name": "ceph", "Driver": "rbd", "Scope": "global"}, {"Name": "share", "Options": {"type": "nfs4"}},
      {"Name": "moved", "Labels": {"skep.spare-copy": ""}}]})");
  const Json records = Json::parse(R"([{"Name": "/srv/db", "State": "confirmed"},
      {"Name": "/srv/gone", "State": "lost"}, {"Name": "removed-there", "State": "confirmed"},
      {"Name": "/srv/read", "State": "confirmed", "Unwritten": true},
      {"Name": "labelled", "State": "confirmed", "Shared": true}])");
  CHECK(volumes_at_stake(records, volumes) ==
        std::vector<std::string>{"/srv/db", "db", "disk", "bound"});
}

TEST_CASE("a release is newer than its candidates") {
  const std::vector<std::string> rising = {"1.0.0-rc2", "1.0.0-rc10", "1.0.0", "1.2.0-rc1",
                                           "1.10.0"};
  for (size_t a = 0; a < rising.size(); ++a) {
    for (size_t b = 0; b < rising.size(); ++b) CHECK(is_older(rising[a], rising[b]) == (a < b));
  }
}

TEST_CASE("a list of machines that can't be read doesn't count as empty") {
  const testing::TemporaryFolder folder;
  REQUIRE(symlink("skep-machines", folder.file("skep-machines").c_str()) == 0);  // a loop
  setenv("DOCKER_CONFIG", folder.path().c_str(), 1);
  CHECK_FALSE(known_machines({"shop", {"ssh://first"}}));
  unsetenv("DOCKER_CONFIG");
}
