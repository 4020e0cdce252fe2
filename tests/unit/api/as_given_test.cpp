// Tests that specs are returned as sent: empty members stay empty and absent ones stay absent.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>
#include <string>

#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/docker_json/tables.hpp"

namespace skep::docker_json {

using UnorderedJson = nlohmann::json;

namespace {

UnorderedJson shown_after(const std::string& sent) {
  const Result<model::ServiceSpec> spec = parse_service_spec(sent);
  if (!spec) FAIL(spec.error().message);
  const std::string shown = value_text(*spec);
  CHECK(parse_service_spec(shown).value() == *spec);
  return UnorderedJson::parse(shown);
}

TEST_CASE("a health check keeps every setting, and an empty one is none") {
  const auto spec_with = [](const std::string& check) {
    return R"({"TaskTemplate":{"ContainerSpec":{"Healthcheck":)" + check + "}}}";
  };
  const std::string all = R"({"Test":["CMD","x"],"Interval":1,"Timeout":2,"StartPeriod":3,)"
                          R"("StartInterval":4,"Retries":5})";
  for (const std::string& check : {all, std::string("{}")}) {
    UnorderedJson shown = shown_after(spec_with(check));
    CHECK(shown["TaskTemplate"]["ContainerSpec"]["Healthcheck"].dump() ==
          UnorderedJson::parse(check).dump());
    const model::ServiceSpec spec = parse_service_spec(spec_with(check)).value();
    CHECK(spec.task.container.health_check.has_value() == (check == all));
  }
}

TEST_CASE("a service sent with all members empty is returned with all of them") {
  const std::string sent = R"({"Name":"web","Labels":{},
      "TaskTemplate":{
        "ContainerSpec":{"Image":"httpd","Labels":{},"Command":[],"Args":[],"Hostname":"","Env":[],
          "Dir":"","User":"","Groups":[],"Init":false,"StopSignal":"","TTY":false,
          "OpenStdin":false,"ReadOnly":false,"StopGracePeriod":0,"Hosts":[],
          "DNSConfig":{"Nameservers":[],"Search":[],"Options":[]},"Isolation":"","Sysctls":{},
          "CapabilityAdd":[],"CapabilityDrop":[],"Ulimits":[],"OomScoreAdj":0,
          "Mounts":[
            {"Type":"volume","Source":"","Target":"/a","ReadOnly":false,"Consistency":"",
              "VolumeOptions":{"NoCopy":false,"Labels":{},"DriverConfig":{"Name":"","Options":{}}}},
            {"Type":"tmpfs","Target":"/b","TmpfsOptions":{"SizeBytes":0,"Mode":0}},
            {"Type":"bind","Source":"/c","Target":"/c","BindOptions":{"Propagation":""}}]},
        "Resources":{"Limits":{"NanoCPUs":0,"MemoryBytes":0,"Pids":0},
          "Reservations":{"NanoCPUs":0,"MemoryBytes":0}},
        "RestartPolicy":{"Condition":"any","Delay":0,"MaxAttempts":0,"Window":0},
        "Placement":{"Constraints":[],"Preferences":[],"MaxReplicas":0,"Platforms":[]},
        "LogDriver":{"Name":"","Options":{}},"ForceUpdate":0,"Runtime":""},
      "Mode":{"Replicated":{"Replicas":0}},
      "UpdateConfig":{"Parallelism":0,"Delay":0,"FailureAction":"pause","Monitor":0,
        "MaxFailureRatio":0,"Order":"stop-first"},
      "RollbackConfig":{"Parallelism":0,"Delay":0,"FailureAction":"pause","Monitor":0,
        "MaxFailureRatio":0,"Order":"stop-first"},
      "EndpointSpec":{"Mode":"vip"}})";
  CHECK(shown_after(sent) == UnorderedJson::parse(sent));
}

TEST_CASE("reordered mounts keep their members") {
  const std::string logs = R"({"Type":"volume","Source":"l","Target":"/logs","ReadOnly":false})";
  const std::string certs = R"({"Type":"volume","Source":"c","Target":"/certs","ReadOnly":true})";
  const auto spec = [](const std::string& mounts) {
    return parse_service_spec(R"({"TaskTemplate":{"ContainerSpec":{"Image":"httpd","Mounts":[)" +
                              mounts + "]}}}")
        .value();
  };
  model::ServiceSpec sent = spec(logs + "," + certs);
  const model::ServiceSpec sorted = spec(certs + "," + logs);
  reorder_mounts(sent, sorted.task.container.mounts);
  CHECK(sent == sorted);
}

TEST_CASE("members omitted from a service stay omitted") {
  const std::string sent = R"({"Name":"web","Labels":{},
      "TaskTemplate":{"ContainerSpec":{"Image":"httpd"},"ForceUpdate":0,
        "RestartPolicy":{"Condition":"none","MaxAttempts":3}},
      "Mode":{"Replicated":{"Replicas":1}},
      "UpdateConfig":{"Parallelism":2,"FailureAction":"pause","MaxFailureRatio":0,
        "Order":"start-first"}})";
  CHECK(shown_after(sent) == UnorderedJson::parse(sent));
  CHECK(shown_after(R"({"TaskTemplate":{"Resources":{}}})")["TaskTemplate"]["Resources"] ==
        UnorderedJson::object());
}

TEST_CASE("an object that holds only empty members is returned with them") {
  const UnorderedJson shown =
      shown_after(R"({"TaskTemplate":{"ContainerSpec":{"Privileges":{"NoNewPrivileges":false}}}})");
  CHECK(shown["TaskTemplate"]["ContainerSpec"]["Privileges"].at("NoNewPrivileges") == false);
}

TEST_CASE("keys and strings are escaped, and invalid UTF-8 is replaced") {
  const model::Labels labels = {{"a\"b", "c\\\n\x01{"}, {"null", "\xc3\xa4\xff"}};
  CHECK(value_text(labels) ==
        "{\"a\\\"b\":\"c\\\\\\n\\u0001{\",\"null\":\"\xc3\xa4\xef\xbf\xbd\"}");
}

TEST_CASE("an empty member is shown under Docker's name, however it was spelled") {
  const UnorderedJson shown = shown_after(R"({"tasktemplate":{"restartpolicy":{"window":0}}})");
  CHECK(shown["TaskTemplate"]["RestartPolicy"]["Window"] == 0);
}

TEST_CASE("an update without Parallelism changes all tasks at once, as with Docker") {
  CHECK(parse_service_spec(R"({"UpdateConfig":{"Order":"start-first"}})")->update->parallelism ==
        0);
  CHECK_FALSE(parse_service_spec("{}")->update);
}

TEST_CASE("requested defaults are shown where the client gave no value") {
  const auto spec = parse_service_spec(R"({"UpdateConfig":{},"RollbackConfig":{"Monitor":0}})");
  const UnorderedJson shown = UnorderedJson::parse(value_text(with_defaults(spec.value())));
  CHECK(shown["UpdateConfig"]["Monitor"] == 5'000'000'000);
  CHECK(shown["RollbackConfig"]["Monitor"] == 5'000'000'000);
}

TEST_CASE("a label without a value is shown, and adding or removing it is a change") {
  const char* with = R"({"TaskTemplate":{"ContainerSpec":{"Labels":{"edge":""}}}})";
  CHECK(shown_after(with)["TaskTemplate"]["ContainerSpec"]["Labels"] ==
        UnorderedJson{{"edge", ""}});
  const model::TaskSpec labelled = parse_service_spec(with)->task;
  const model::TaskSpec plain = parse_service_spec("{}")->task;
  const std::string path = "TaskTemplate.ContainerSpec.Labels";
  CHECK(first_template_difference(plain, labelled) == path);
  CHECK(first_template_difference(labelled, plain) == path);
}

}  // namespace
}  // namespace skep::docker_json
