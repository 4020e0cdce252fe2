// Tests the requests that create and update a standalone container, and the labels that give a
// service the same settings.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/docker_json/standalone_container.hpp"

#include <catch2/catch.hpp>

#include "core/rules/host_grants.hpp"
#include "core/rules/network_attachments.hpp"
#include "core/rules/roles.hpp"
#include "core/rules/validate.hpp"
#include "tests/unit/api/api_world.hpp"

namespace skep::api::test {
namespace {

std::string create_body(const std::string& host) {
  return R"({"Image":"app","HostConfig":{)" + host + "}}";
}

agent::StandaloneSpec standalone_spec_of(const std::string& host) {
  return docker_json::parse_container_create(create_body(host)).value().spec;
}

TEST_CASE("the empty values that clients send for a container ask for nothing") {
  const auto asked = docker_json::parse_container_create(R"({
    "Image":"app","name":"from dockerode","Domainname":"","Entrypoint":null,"Volumes":{},"OnBuild":null,
    "NetworkingConfig":{"EndpointsConfig":{"default":{"IPAMConfig":null,"MacAddress":"","GwPriority":0}}},
    "HostConfig":{"NetworkMode":"default","ConsoleSize":[0,0],"LogConfig":{"Type":"","Config":{}},
      "RestartPolicy":{"Name":"no","MaximumRetryCount":0},"PortBindings":{},"OomKillDisable":false,
      "PidsLimit":0,"BlkioDeviceReadBps":[],"MaskedPaths":null,"IpcMode":"private","Links":[],
      "ShmSize":67108864,"Dns":[],"NewInDocker":""}})");
  model::TaskSpec plain;
  plain.container.image = "app";
  CHECK(asked.value().spec.task == plain);
}

TEST_CASE("a setting of a container that skep can't honour, or that is wrong, is refused by name") {
  const std::pair<const char*, const char*> cases[] = {
      {R"("OomKillDisable":true)", "501 not implemented yet: HostConfig.OomKillDisable"},
      {R"("NewInDocker":1)", "501 not implemented yet: HostConfig.NewInDocker"},
      {R"("IpcMode":"host")", "501 not implemented yet: HostConfig.IpcMode"},
      {R"("MaskedPaths":[])", "501 not implemented yet: HostConfig.MaskedPaths"},
      {R"("PidMode":"container:x")", "501 not implemented yet: HostConfig.PidMode"},
      {R"("Tmpfs":{"/t":"uid=1"})", "501 not implemented yet: HostConfig.Tmpfs: the option uid=1"},
      {R"("SecurityOpt":["apparmor=own"])", "501 not implemented yet: HostConfig.SecurityOpt"},
      {R"("Mounts":[{"Type":"image"}])", "501 not implemented yet: HostConfig.Mounts: type image"},
      {R"("Binds":["a:b:c:d"])", "400 invalid volume specification"},
      {R"("Binds":["/a:/t:odd"])", "400 Mounts: invalid mount config"},
      {R"("Binds":["/a:/t","/b:/t/"])", "400 Mounts: duplicate mount point"},
      {R"("NetworkMode":"container:x")", "400 No such container: x"},
      {R"("VolumesFrom":["x"])", "400 No such container: x"},
      {R"("NetworkMode":"container:")", "400 NetworkMode"},
      {R"("NetworkMode":"container:x","Dns":["10.0.0.1"])", "400 Dns: can't be combined"},
      {R"("NetworkMode":"container:x","PortBindings":{"80":[{}]})", "400 PortBindings: can't"},
      {R"("NetworkMode":"app","Links":["a:b:c"])", "400 HostConfig.Links"},
      {R"("NetworkMode":"nowhere")", "400 network nowhere not found"},
      {R"("PortBindings":{"80/sctp":[{}]})", "501 not implemented yet: SCTP"},
      {R"("PortBindings":{"80":[{"HostIp":"::"}]})", "501 not implemented yet: HostConfig.PortB"},
      {R"("PortBindings":{"80":[{"HostPort":"9-1"}]})", "400 HostConfig.PortBindings.80"},
      {R"("PortBindings":{"80":[{"HostPort":"1-1025"}]})", "400 HostConfig.PortBindings.80"},
      {R"("PortBindings":{"80":[{"HostPort":"65536"}]})", "400 '65536' is not a port"},
      {R"("PortBindings":{"80":[{"HostPort":"1"},{"HostPort":"1"}]})", "400 HostConfig.PortB"},
      {R"("Memory":1)", "400 MemoryBytes"},
      {R"("MemorySwap":5)", "400 MemorySwap"},
      {R"("Devices":[{"PathOnHost":"sda"}])", "400 Devices"},
      {R"("AutoRemove":true,"RestartPolicy":{"Name":"always"})", "400 AutoRemove"},
  };
  ApiWorld world;
  for (const auto& [host, answer] : cases) {
    CHECK_THAT(told(world.ask("POST", "/containers/create", create_body(host))),
               Catch::StartsWith(answer));
  }
  CHECK_THAT(told(world.ask("POST", "/build")), Catch::StartsWith("501 skep doesn't build images"));
}

TEST_CASE("-v and --tmpfs become mounts") {
  const std::vector<model::Mount> mounts =
      standalone_spec_of(
          R"("Binds":["/a:/b:ro,rslave","data:/c:nocopy"],"Tmpfs":{"/t":"size=1k,exec"})")
          .task.container.mounts;
  REQUIRE(mounts.size() == 3);
  CHECK(mounts[0].read_only);
  CHECK(mounts[0].bind == model::BindOptions{.propagation = "rslave", .create_mountpoint = true});
  CHECK(mounts[1].volume == model::VolumeOptions{.no_copy = true});
  CHECK(mounts[2].tmpfs == model::TmpfsOptions{1024, 01777, {"exec"}});
}

TEST_CASE("links are read in each of Docker's forms, for user-defined networks only") {
  model::NetworkAttachment network =
      standalone_spec_of(R"("NetworkMode":"app","Links":["a","b:c","/d:/web/e"])")
          .task.networks.at(0);
  CHECK(model::links_of(network) == std::vector<std::string>{"a:a", "b:c", "d:e"});
  std::vector<model::NetworkAttachment> networks;
  CHECK(model::add_standalone_network(networks, network));
  model::TaskSpec task = standalone_spec_of("").task;
  task.networks = networks;
  CHECK(model::validate_standalone_task(task));
  CHECK_FALSE(model::validate_attachment_options({network}));  // a service has none
  network.options[model::kLinksOption].resize(20'000, 'x');
  CHECK(model::add_standalone_network(networks, network).error().kind == ErrorKind::invalid);
  network = standalone_spec_of(R"("Links":["a"])").task.networks.at(0);
  CHECK(model::add_standalone_network(networks, network).error().kind == ErrorKind::unimplemented);
}

TEST_CASE("an update of a container changes only what it sets") {
  agent::StandaloneSpec spec = standalone_spec_of(
      R"("Memory":8388608,"PidsLimit":9,"RestartPolicy":{"Name":"on-failure","MaximumRetryCount":3})");
  REQUIRE(docker_json::apply_container_update(
      R"({"Memory":0,"CpuQuota":50000,"PidsLimit":null,"RestartPolicy":{"Name":""}})", spec));
  CHECK(spec.task.limits == model::Resources{500'000'000, 8 << 20, 9});
  CHECK(spec.restarts_max == 3);
  REQUIRE(docker_json::apply_container_update(R"({"RestartPolicy":{"Name":"always"}})", spec));
  CHECK(spec.restart == agent::RestartRule::always);
  CHECK_FALSE(docker_json::apply_container_update(R"({"BlkioWeight":10})", spec));
}

TEST_CASE("a service's labels name its devices, and what its nodes must grant") {
  model::ContainerSpec container;
  REQUIRE(model::apply_host_labels(
      {{"skep.device", "/dev/a,/dev/b:r,/dev/c:/dev/d"}, {"skep.pid", "host"}}, container));
  const std::vector<model::Device> devices = {
      {"/dev/a", "/dev/a", "rwm"}, {"/dev/b", "/dev/b", "r"}, {"/dev/c", "/dev/d", "rwm"}};
  CHECK(container.devices == devices);
  CHECK(model::grants_needed(container) == std::vector<std::string>{"devices", "host-pid"});
  CHECK_FALSE(model::apply_host_labels({{"skep.privileged", "yes"}}, container));
  CHECK_FALSE(model::apply_host_labels({{"skep.device", "/dev/a:x"}}, container));
}

TEST_CASE("a label lists the clients of a standalone container's ports") {
  const auto created = [](const std::string& value, const std::string& network) {
    return docker_json::parse_container_create(
        R"({"Image":"app","Labels":{"skep.publish.allow":")" + value +
        R"("},"HostConfig":{"NetworkMode":")" + network + "\"}}");
  };
  const model::TaskSpec task = created("192.0.2.7", "bridge").value().spec.task;
  CHECK(task.allowed_clients == std::vector<std::string>(1, "192.0.2.7/32"));
  CHECK(model::validate_standalone_task(task));
  CHECK_FALSE(created("office", "bridge"));
  CHECK_FALSE(created("192.0.2.7", "container:other"));
}

TEST_CASE(
    "a label makes a service or a standalone container a router, which only an admin may create") {
  const auto labelled = [](const std::string& value) {
    return docker_json::parse_container_create(R"({"Image":"app","Labels":{"skep.router":")" +
                                               value + "\"}}");
  };
  const model::TaskSpec router = labelled("true").value().spec.task;
  CHECK(model::validate_standalone_task(router));
  CHECK(model::host_access(router) == "the label skep.router");
  CHECK(model::host_access(labelled("false").value().spec.task).empty());
  CHECK(labelled("yes").error().message ==
        "Labels: label 'skep.router' is 'yes'; expected true or false");
  model::ContainerSpec of_service;
  REQUIRE(model::apply_host_labels({{"skep.router", "true"}}, of_service));
  CHECK(of_service.router);
  CHECK(model::grants_needed(of_service).empty());
}

}  // namespace
}  // namespace skep::api::test
