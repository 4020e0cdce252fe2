// Tests that JSON member names are case-insensitive, as in Docker. Keys of user maps are preserved.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <string>

#include "core/model/base64.hpp"
#include "daemon/api/docker_json/docker_json.hpp"

namespace skep::docker_json {
namespace {

model::ServiceSpec service(const std::string& text) {
  const Result<model::ServiceSpec> spec = parse_service_spec(text);
  if (!spec) FAIL(spec.error().message);
  return *spec;
}

std::string refusal(const std::string& text) {
  const Result<model::ServiceSpec> spec = parse_service_spec(text);
  return spec ? "" : spec.error().message;
}

TEST_CASE("replicas and rollback order are read in docker-py's spelling") {
  const model::ServiceSpec spec =
      service(R"({"Mode":{"replicated":{"Replicas":5}},"RollbackConfig":{"order":"start-first"}})");
  CHECK(spec.mode == model::Mode(model::Replicated{5}));
  CHECK(spec.rollback->order == model::UpdateOrder::start_first);
}

TEST_CASE("every level of a service spec is case-insensitive") {
  const model::ServiceSpec spec = service(R"({"name":"web","tasktemplate":{
      "containerspec":{"IMAGE":"httpd","mounts":[{"type":"TMPFS","target":"/t",
        "tmpfsoptions":{"sizebytes":5}}]},
      "resources":{"limits":{"nanocpus":7}},
      "placement":{"preferences":[{"spread":{"spreaddescriptor":"node.labels.zone"}}]}}})");
  CHECK(spec.name == "web");
  CHECK(spec.task.container.image == "httpd");
  REQUIRE(spec.task.container.mounts.size() == 1);
  CHECK(spec.task.container.mounts[0].type == model::MountType::tmpfs);
  CHECK(spec.task.container.mounts[0].tmpfs->size_bytes == 5);
  CHECK(spec.task.limits->nano_cpus == 7);
  CHECK(spec.task.placement->spread_over == std::vector<std::string>{"node.labels.zone"});
}

TEST_CASE("the last of two spellings of a member wins") {
  CHECK(service(R"({"Name":"a","name":"b"})").name == "b");
  CHECK(service(R"({"name":"b","Name":"a"})").name == "a");
  CHECK(service(R"({"Mode":{"Global":{},"global":null}})").mode == model::Mode());
  CHECK(service(R"({"Mode":{"global":null,"Global":{}}})").mode == model::Mode(model::Global()));
}

TEST_CASE("the keys of labels, options and sysctls stay as they are") {
  const model::ServiceSpec spec = service(R"({"labels":{"A":"1","a":"2"},"TaskTemplate":{
      "LogDriver":{"OPTIONS":{"max-size":"1m"}},
      "ContainerSpec":{"Sysctls":{"Net.X":"1","net.x":"2"}}}})");
  CHECK(spec.labels == model::Labels{{"A", "1"}, {"a", "2"}});
  CHECK(spec.task.container.sysctls.size() == 2);
  CHECK(spec.task.log_driver->options.contains("max-size"));
}

TEST_CASE("unimplemented features are rejected in any spelling") {
  for (const char* text :
       {R"({"endpointspec":{"ports":[{"protocol":"Sctp"}]}})",
        R"({"tasktemplate":{"ContainerSpec":{"mounts":[{"type":"image"}]}}})",
        R"({"tasktemplate":{"ContainerSpec":{"mounts":[{"imageoptions":{"x":1}}]}}})"}) {
    INFO(text);
    CHECK(refusal(text).starts_with("not implemented yet: "));
  }
  CHECK(parse_swarm_init(R"({"spec":{"caconfig":{"signingcacert":"x"}}})").error().message ==
        "not implemented yet: Spec.CAConfig.SigningCACert");
  CHECK(parse_volume_create(R"({"clustervolumespec":{"secrets":[{}]}})").error().kind ==
        ErrorKind::unimplemented);
}

TEST_CASE("swarm and node bodies are case-insensitive") {
  const Result<model::NodeSpec> node =
      parse_node_spec(R"({"role":"Manager","availability":"DRAIN"})");
  REQUIRE(node);
  CHECK(node->role == model::NodeRole::manager);
  CHECK(node->availability == model::NodeAvailability::drain);
  CHECK(parse_unlock_key(R"({"unlockKey":"SWMKEY-1-k"})") == "SWMKEY-1-k");
  CHECK(parse_signing_root(R"({"caConfig":{"signingCAKey":"k"}})").value().key_pem == "k");
  CHECK(parse_swarm_join(R"({"jointoken":"t","remoteaddrs":["a"]})").value().token == "t");
  CHECK(parse_volume_create(R"({"name":"data","driveropts":{"Type":"nfs"}})").value().options ==
        std::map<std::string, std::string>{{"Type", "nfs"}});
}

TEST_CASE("exec bodies are case-insensitive and optional") {
  const Result<ExecCreate> create =
      parse_exec_create(R"({"cmd":["sh"],"attachStdout":true,"consolesize":[24,80]})");
  REQUIRE(create);
  CHECK(create->command == std::vector<std::string>{"sh"});
  CHECK(create->attach_stdout);
  CHECK(create->console == ConsoleSize{24, 80});
  CHECK(parse_exec_create("").value() == ExecCreate{});
  CHECK(parse_exec_create(R"({"Cmd":"sh"})").error().message == "Cmd: expected a list, got string");
  CHECK(parse_exec_start(R"({"detach":true,"ConsoleSize":[0]})").value() == ExecStart{true, {}});
}

TEST_CASE("a registry login is case-insensitive, and an invalid one is rejected") {
  const std::string header = model::to_base64(R"({"Username":"u","password":"p","email":null})");
  CHECK(parse_registry_login(header).value() == RegistryLogin{"u", "p", "", ""});
  CHECK(parse_registry_login("e30=").value() == RegistryLogin{});
  CHECK_FALSE(parse_registry_login("%%%"));
  CHECK_FALSE(parse_registry_login(model::to_base64("[]")));
}

}  // namespace
}  // namespace skep::docker_json
