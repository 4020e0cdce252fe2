// Tests a task's resolv.conf for each kind of task and of node resolver.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/containers/resolv_conf.hpp"

#include <catch2/catch.hpp>

#include "core/rules/validate.hpp"

namespace skep::agent {
namespace {

const std::string kOwn = "nameserver 127.0.0.11\n";

model::TaskSpec on_overlay() {
  return {.networks = {{"app"}}};
}

TEST_CASE("a task without an overlay asks the node's servers that it can reach") {
  const ResolvConf conf = task_resolv_conf(
      {}, {"# by hand\nnameserver ::1\r\nnameserver 2001:db8::1\nnameserver\t10.0.0.1 # ours\n"
           "search a\ndomain b\noptions rotate\noptions edns0\nsortlist 10.0.0.0\n"});
  CHECK(conf.text == "nameserver 10.0.0.1\nsearch b\noptions rotate edns0\nsortlist 10.0.0.0\n");
  CHECK_FALSE(conf.uses_resolver);
}

TEST_CASE("a task that can reach none of the node's servers gets the node's resolver") {
  const std::string server = GENERATE("127.0.0.1", "127.0.0.53", "0.0.0.0", "fe80::1%eth0");
  NodeResolver node{"nameserver " + server + "\n"};
  CHECK(task_resolv_conf({}, node).text == kOwn + "options ndots:0\n");
  CHECK(task_resolv_conf({}, node).uses_resolver);
  node.has_own = false;
  CHECK(task_resolv_conf({}, node).text.empty());
}

TEST_CASE("a node without name servers gives its tasks no public ones") {
  CHECK(task_resolv_conf({}, {}).text.empty());
  CHECK(task_resolv_conf(on_overlay(), {}).text == kOwn + "options ndots:0\n");
}

TEST_CASE("systemd-resolved's servers replace its stub, but no other local resolver") {
  NodeResolver node{"nameserver 127.0.0.53\noptions edns0\n", "nameserver 10.0.0.1\nsearch .\n"};
  CHECK(task_resolv_conf({}, node).text == "nameserver 10.0.0.1\n");
  node.file = "nameserver 127.0.0.1\n";
  CHECK(task_resolv_conf({}, node).uses_resolver);
}

TEST_CASE("a task on an overlay gets ndots:0 unless the node or the service sets a valid value") {
  model::TaskSpec task = on_overlay();
  CHECK(task_resolv_conf(task, {"nameserver 10.0.0.1\nsearch x\noptions ndots: 2\n"}).text ==
        kOwn + "search x\noptions 2 ndots:0\n");
  CHECK(task_resolv_conf(task, {"options ndots:3\n"}).text == kOwn + "options ndots:3\n");
  task.container.dns = {.options = {"ndots:2"}};
  CHECK(task_resolv_conf(task, {"options ndots:3 rotate\n"}).text == kOwn + "options ndots:2\n");
}

TEST_CASE("each list of a service replaces the node's, and a dot means no search domains") {
  const NodeResolver node{"nameserver 10.0.0.1\nsearch x\noptions rotate\n"};
  model::TaskSpec task;
  task.container.dns = {.nameservers = {"127.0.0.1"}, .search = {"."}};
  CHECK(task_resolv_conf(task, node).text == "nameserver 127.0.0.1\noptions rotate\n");
  task.networks = on_overlay().networks;
  task.container.dns->search = {"y", "z"};
  CHECK(task_resolv_conf(task, node).text == kOwn + "search y z\noptions rotate ndots:0\n");
}

TEST_CASE("name servers and hosts must be addresses, and a host name must fit the kernel") {
  model::ServiceSpec spec;
  model::ContainerSpec& container = spec.task.container;
  container.image = "httpd";
  container.hostname = std::string(64, 'a');
  container.hosts = {"host-gateway node", "10.0.0.9 db db2", "2001:db8::1 six"};
  container.dns = {.nameservers = {"10.0.0.1", "fe80::1%eth0"}};
  REQUIRE(model::validate_service_spec(spec));
  SECTION("a host name") {
    container.hostname += "a";
  }
  SECTION("a host") {
    container.hosts = {GENERATE("db 10.0.0.9", "10.0.0.9", "10.0.0.9 ")};
  }
  SECTION("a name server") {
    container.dns->nameservers = {GENERATE("dns.example", "10.0.0.1:53", "")};
  }
  CHECK_FALSE(model::validate_service_spec(spec));
}

}  // namespace
}  // namespace skep::agent
