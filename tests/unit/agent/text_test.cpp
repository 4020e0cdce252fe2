// Tests the agent's pure functions.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "daemon/agent/containers/container_files.hpp"
#include "daemon/agent/containers/container_request.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/agent/images/task_images.hpp"
#include "tests/unit/agent/world.hpp"

namespace skep::agent::test {
namespace {

TEST_CASE("a container's hosts has the short form of its host name, and IPv6 only if it may") {
  model::ContainerSpec spec;
  CHECK(hosts_text(spec, "db.example", "10.0.1.3", "").ends_with("10.0.1.3\tdb.example db\n"));
  spec.sysctls["net.ipv6.conf.all.disable_ipv6"] = "1";
  CHECK(hosts_text(spec, "db", "", "") == "127.0.0.1\tlocalhost\n");
}

TEST_CASE("host-gateway in a container's hosts maps to the node") {
  model::ContainerSpec spec;
  spec.hosts = {"host-gateway node", "10.0.0.9 db"};
  const std::string text = hosts_text(spec, "web", "172.19.0.5", "172.19.0.1");
  CHECK(text.ends_with("172.19.0.1 node\n10.0.0.9 db\n172.19.0.5\tweb\n"));
  CHECK(hosts_text(spec, "web", "", "").find("gateway") == std::string::npos);
}

TEST_CASE("a container has its log options, and its short id as host name") {
  ContainerConfig config{.id = World::id(World::task(1))};
  config.spec.log_driver = model::LogDriver{"json-file", {{"max-size", "10m"}, {"max-file", "2"}}};
  AgentOptions options;
  options.data_dir = "/d";
  const drivers::ContainerRequest request = container_request(config, options, "/n");
  CHECK(request.log_max_bytes == 10 << 20);
  CHECK(request.log_max_files == 2);
  CHECK(request.spec.hostname == request.id.substr(0, 12));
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
