// Tests the agent's pure functions.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "daemon/agent/containers/container_files.hpp"
#include "daemon/agent/containers/container_request.hpp"
#include "daemon/agent/containers/log_request.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/agent/images/task_images.hpp"
#include "tests/unit/agent/world.hpp"

namespace skep::agent::test {
namespace {

// Regression: `hostname -i` failed in such a container, and so would Java's getLocalHost().
TEST_CASE("no container gets a host name of only digits") {
  for (uint64_t number = 1; number <= 5000; ++number) {
    REQUIRE(container_id_of(model::TaskId{{1, number}}).find_first_of("abcdef") < 12);
    REQUIRE(random_hex_id().value().find_first_of("abcdef") < 12);
  }
}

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

TEST_CASE("a container has its short id as host name") {
  const ContainerConfig config{.id = World::id(World::task(1))};
  const drivers::ContainerRequest request = container_request(config, AgentOptions(), "/n");
  CHECK(request.spec.hostname == request.id.substr(0, 12));
}

drivers::ContainerRequest request_with_log(const std::string& name, const model::Labels& options) {
  const model::LogTagFacts facts{std::string(64, 'c'),
                                 "web.1.t",
                                 "nginx:1",
                                 "sha256:0123456789abcdef",
                                 "node",
                                 {{"a", "1"}, {"team.x", "2"}, {"b", "3"}},
                                 {"A=image", "A=x=y", "B=", "UNSET", "SECRET=s"}};
  drivers::ContainerRequest request = container_request({}, AgentOptions(), "/n");
  REQUIRE(put_log_driver({name, options}, facts, &request));
  return request;
}

TEST_CASE("the size and number of log files need no newer runtime driver") {
  const auto request = request_with_log("json-file", {{"max-size", "10m"}, {"max-file", "2"}});
  CHECK(request.log_max_bytes == 10 << 20);
  CHECK(request.log_max_files == 2);
  CHECK((request.log_extras == drivers::LogExtras()));
}

TEST_CASE("a log gets its tag, and only the chosen labels and variables") {
  const auto request = request_with_log(
      "local", {{"tag", R"({{.ImageName}}/{{.Name}}/{{.ImageID}}/{{index .ContainerLabels "b"}})"},
                {"labels", "a,missing"},
                {"labels-regex", "^team"},
                {"env", "A,UNSET"},
                {"env-regex", "^B$"}});
  CHECK(request.log_extras.tag == "nginx:1/web.1.t/0123456789ab/3");
  CHECK((request.log_extras.attrs ==
         model::Labels{{"A", "x=y"}, {"B", ""}, {"a", "1"}, {"team.x", "2"}}));
  CHECK(request.log_extras.compress);
}

TEST_CASE("the rotated files of a container that logs to a server hold its buffer") {
  const auto request = request_with_log(
      "fluentd", {{"max-size", "1m"}, {"max-file", "1"}, {"fluentd-buffer-limit", "8m"}});
  CHECK(request.log_max_files == 2);
  CHECK(request.log_max_bytes == 8 << 20);
  CHECK(request.log_extras.buffer_bytes == 0);
  CHECK(request.log_extras.forward.value().tag == std::string(12, 'c'));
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
