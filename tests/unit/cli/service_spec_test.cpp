// Tests building and editing specs from options.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "cli/commands/service_edit.hpp"

using namespace skep::cli;

TEST_CASE("a spec holds only what was asked for") {
  CreateOptions options;
  options.name = "web";
  options.fields.replicas = 3;
  options.fields.plain["/TaskTemplate/Resources/Limits/MemoryBytes"] = std::optional<int64_t>(1024);
  options.constraints = {"node.role==worker"};
  options.env = {"A=1"};
  const auto spec = make_spec(options, {"httpd:2.4", "sleep", "5"});
  REQUIRE(spec);
  CHECK(*spec == Json::parse(R"({"Name":"web","Labels":{},
    "Mode":{"Replicated":{"Replicas":3}},
    "TaskTemplate":{"ContainerSpec":{"Image":"httpd:2.4","Args":["sleep","5"],"Env":["A=1"]},
      "Placement":{"Constraints":["node.role==worker"]},
      "Resources":{"Limits":{"MemoryBytes":1024}}}})"));
}

TEST_CASE("replicas of a global service are refused before anything is sent") {
  CreateOptions options;
  options.mode = "global";
  options.fields.replicas = 2;
  CHECK_FALSE(make_spec(options, {"httpd"}));
}

TEST_CASE("a job runs all its replicas at once unless it is limited, and has no update settings") {
  CreateOptions options;
  options.mode = "replicated-job";
  options.fields.replicas = 5;
  const auto job = [&] {
    return make_spec(options, {"httpd"}).value()["Mode"]["ReplicatedJob"].dump();
  };
  CHECK(job() == R"({"TotalCompletions":5,"MaxConcurrent":5})");
  options.fields.max_concurrent = 2;
  CHECK(job() == R"({"TotalCompletions":5,"MaxConcurrent":2})");
  options.fields.plain["/RollbackConfig/Parallelism"] = std::optional<uint64_t>(2);
  CHECK_FALSE(make_spec(options, {"httpd"}));
}

TEST_CASE("an edit preserves unknown fields") {
  Json spec = Json::parse(R"({"Name":"web","Labels":{"a":"1","b":"2"},"Later":{"x":1},
    "Mode":{"Replicated":{"Replicas":1}},
    "TaskTemplate":{"ForceUpdate":4,"ContainerSpec":{"Image":"httpd","Env":["A=1","B=2"]},
      "Placement":{"Constraints":["node.id==x"]}}})");
  EditOptions options;
  options.labels.remove = {"a"};
  options.labels.add = {"c=3"};
  options.env.add = {"A=9"};
  options.env.remove = {"B"};
  options.constraints.remove = {"node.id==x"};
  options.force = true;
  REQUIRE(edit_spec(options, spec));
  CHECK(spec["Labels"] == Json::parse(R"({"b":"2","c":"3"})"));
  CHECK(spec["Later"]["x"] == 1);
  CHECK(spec["TaskTemplate"]["ContainerSpec"]["Env"] == Json::parse(R"(["A=9"])"));
  CHECK(spec["TaskTemplate"]["Placement"]["Constraints"].empty());
  CHECK(spec["TaskTemplate"]["ForceUpdate"] == 5);
}

TEST_CASE("an edit that changes nothing sends the spec back as it was") {
  const Json before = Json::parse(R"({"Name":"web","Labels":{},
    "Mode":{"Replicated":{"Replicas":1}},"TaskTemplate":{"ContainerSpec":{"Image":"httpd"}}})");
  Json spec = before;
  REQUIRE(edit_spec(EditOptions(), spec));
  CHECK(spec == before);
}

TEST_CASE("shell words are read") {
  CHECK(shell_words("sh -c 'a b' \"c\\\"d\"").value() == Words{"sh", "-c", "a b", "c\"d"});
  CHECK_FALSE(shell_words("'open"));
}
