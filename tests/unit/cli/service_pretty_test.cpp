// Tests `service inspect --pretty`. The expected output is from docker CLI 28.2, for the same
// services.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/service_pretty.hpp"

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "cli/values.hpp"
#include "core/base/time_text.hpp"

using namespace skep::cli;

namespace {

std::string words_of(const std::string& service) {
  return pretty_service(Json::parse(service), skep::model::time_or_unset("2026-01-01T00:01:40Z"));
}

}  // namespace

TEST_CASE("a running update and both policies use docker's wording and order") {
  CHECK(words_of(R"({"ID":"svc","Spec":{"Name":"web","Labels":{"b":"","a":"1"},
    "TaskTemplate":{"ContainerSpec":{"Image":"httpd:2.4","Args":["a"],"Env":["A=1","B=2"],
        "CapabilityAdd":["CAP_KILL"],"Ulimits":[{"Name":"nofile","Soft":1,"Hard":2}],
        "Mounts":[{"Type":"volume","Source":"data","Target":"/data"}]},
      "Resources":{"Limits":{"MemoryBytes":67108864},"Reservations":{"NanoCPUs":100000000}},
      "Placement":{"Constraints":["node.role==worker","x!=y"],"MaxReplicas":2,
        "Preferences":[{"Spread":{"SpreadDescriptor":"node.labels.zone"}}]},
      "LogDriver":{"Name":"json-file","Options":{"max-size":"1m"}}},
    "Mode":{"Replicated":{"Replicas":3}},"EndpointSpec":{"Mode":"vip"},
    "UpdateConfig":{"Parallelism":2,"Delay":90000000000,"FailureAction":"rollback",
      "Monitor":300000000000,"MaxFailureRatio":0.15,"Order":"start-first"},
    "RollbackConfig":{"Parallelism":1,"FailureAction":"pause","Monitor":5000000000,
      "MaxFailureRatio":0,"Order":"stop-first"}},
    "UpdateStatus":{"State":"updating","StartedAt":"2026-01-01T00:01:05Z",
      "Message":"update in progress"}})") ==
        "\nID:\t\tsvc\nName:\t\tweb\nLabels:\n a=1\n b\nService Mode:\tReplicated\n Replicas:\t3\n"
        "UpdateStatus:\n State:\t\tupdating\n Started:\t35 seconds ago\n"
        " Message:\tupdate in progress\n"
        "Placement:\n Constraints:\t[node.role==worker x!=y]\n"
        " Preferences:   [spread=node.labels.zone]\n Max Replicas Per Node:   2\n"
        "UpdateConfig:\n Parallelism:\t2\n Delay:\t\t1m30s\n On failure:\trollback\n"
        " Monitoring Period: 5m0s\n Max failure ratio: 0.15\n Update order:      start-first\n"
        "RollbackConfig:\n Parallelism:\t1\n On failure:\tpause\n"
        " Monitoring Period: 5s\n Max failure ratio: 0\n Rollback order:    stop-first\n"
        "ContainerSpec:\n Image:\t\thttpd:2.4\n Args:\t\ta \n Env:\t\tA=1 B=2 \n"
        "Capabilities:\n Add: CAP_KILL\nUlimits:\n nofile: 1:2\n"
        "Mounts:\n Target:\t/data\n  Source:\tdata\n  ReadOnly:\tfalse\n  Type:\t\tvolume\n"
        "Log Driver:\n Name:\t\tjson-file\n LogOpts:\n  max-size:       1m\n\n"
        "Resources:\n Reservations:\n  CPU:\t\t0.1\n Limits:\n  Memory:\t64MiB\n"
        "Endpoint Mode:\tvip\n\n");
}

TEST_CASE("the completion time is shown for an update but not for a rollback") {
  const auto status = [](const std::string& state) {
    const std::string words =
        words_of(R"({"Spec":{},"UpdateStatus":{"StartedAt":"2026-01-01T00:00:00Z",)"
                 R"("CompletedAt":"2026-01-01T00:01:38Z","Message":"m","State":")" +
                 state + R"("}})");
    const size_t start = words.find("UpdateStatus:");
    return words.substr(start, words.find("Placement:") - start);
  };
  CHECK(status("completed") ==
        "UpdateStatus:\n State:\t\tcompleted\n Started:\tAbout a minute ago\n"
        " Completed:\t2 seconds ago\n Message:\tm\n");
  CHECK(status("rollback_completed") ==
        "UpdateStatus:\n State:\t\trollback_completed\n Started:\tAbout a minute ago\n"
        " Message:\tm\n");
}
