// Tests the agent's pure functions.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "daemon/agent/containers/container_files.hpp"
#include "daemon/agent/containers/container_request.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/agent/images/image_name.hpp"
#include "tests/unit/agent/world.hpp"

namespace skep::agent::test {
namespace {

TEST_CASE("image names convert to the full form and back") {
  const std::string digest = "@sha256:" + std::string(64, 'a');
  const std::vector<std::pair<std::string, std::string>> names = {
      {"httpd", "docker.io/library/httpd:latest"},
      {"httpd:2.4", "docker.io/library/httpd:2.4"},
      {"team/web", "docker.io/team/web:latest"},
      {"localhost/web", "localhost/web:latest"},
      {"reg.test:5000/a/b-c__d:v1", "reg.test:5000/a/b-c__d:v1"},
      {"httpd" + digest, "docker.io/library/httpd" + digest},
      {"index.docker.io/httpd", "docker.io/library/httpd:latest"},
  };
  for (const auto& [name, full] : names) {
    const Result<std::string> got = normalize_image_name(name);
    REQUIRE(got.has_value());
    CHECK(*got == full);
    CHECK(*normalize_image_name(familiar_image_name(full)) == full);
  }
  CHECK(familiar_image_name("docker.io/library/httpd:2.4") == "httpd:2.4");
  CHECK(familiar_image_name("docker.io/team/web:1") == "team/web:1");
}

TEST_CASE("an invalid image name is rejected with Docker's message") {
  for (const char* bad : {"", ":tag", "a:", "a b", "-a", "a//b", "a@sha256:12", "a___b", "a..b",
                          "http://a/b", "a:t@x", "/a", "a/"}) {
    const Result<std::string> got = normalize_image_name(bad);
    INFO(bad);
    REQUIRE_FALSE(got.has_value());
    CHECK(got.error().message == "invalid reference format");
  }
  CHECK(normalize_image_name("Httpd").error().message ==
        "invalid reference format: repository name must be lowercase");
  CHECK_FALSE(normalize_image_name(std::string(64, 'a')).has_value());
}

TEST_CASE("a container's resolv.conf has no server that only the node can reach") {
  model::ContainerSpec spec;
  CHECK(resolv_text(spec, "nameserver 127.0.0.53\nnameserver 10.0.0.1\nsearch x\n") ==
        "nameserver 10.0.0.1\nsearch x\n");
  spec.dns.emplace();
  spec.dns->nameservers = {"9.9.9.9"};
  CHECK(resolv_text(spec, "nameserver 10.0.0.1\n") == "nameserver 9.9.9.9\n");
}

TEST_CASE("host-gateway in a container's hosts maps to the node") {
  model::ContainerSpec spec;
  spec.hosts = {"host-gateway node", "10.0.0.9 db"};
  const std::string text = hosts_text(spec, "web", "172.19.0.5", "172.19.0.1");
  CHECK(text.ends_with("172.19.0.1 node\n10.0.0.9 db\n172.19.0.5\tweb\n"));
  CHECK(hosts_text(spec, "web", "", "").find("gateway") == std::string::npos);
}

TEST_CASE("command replaces the entrypoint, args the command") {
  AssignedTask task = World::task(1);
  auto spec = std::make_shared<model::TaskSpec>(*task.spec);
  spec->container.args = {"sleep", "10"};
  spec->log_driver = model::LogDriver{"json-file", {{"max-size", "10m"}, {"max-file", "2"}}};
  task.spec = spec;
  AgentOptions options;
  options.data_dir = "/d";
  const Result<drivers::ContainerRequest> request = container_request(task, options, "/n");
  REQUIRE(request.has_value());
  CHECK_FALSE(request->command.has_value());
  CHECK(request->args == spec->container.args);
  CHECK(request->log_max_bytes == 10 << 20);
  CHECK(request->log_max_files == 2);
  CHECK(request->hostname == request->id.substr(0, 12));
}

TEST_CASE("registry credentials are decoded from base64") {
  // {"username":"u","password":"p"}
  const auto auth = registry_auth("eyJ1c2VybmFtZSI6InUiLCJwYXNzd29yZCI6InAifQ==");
  REQUIRE(auth.has_value());
  CHECK(auth->username == "u");
  CHECK(auth->password == "p");
  CHECK(registry_auth("eyJVc2VybmFtZSI6InUifQ==")->username == "u");  // {"Username":"u"}
  CHECK_FALSE(registry_auth("e30=").has_value());
  CHECK_FALSE(registry_auth("%%%").has_value());
}

}  // namespace
}  // namespace skep::agent::test
