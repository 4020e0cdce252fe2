// Checks that the daemon's typed clients send schema-valid requests and accept minimal replies.
//
// The requests come from the real client code. A normally loaded driver records them.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <filesystem>
#include <optional>
#include <set>
#include <string>

#include "daemon/drivers/balancer_driver.hpp"
#include "daemon/drivers/content_driver.hpp"
#include "daemon/drivers/network_driver.hpp"
#include "daemon/drivers/restore_plan.hpp"
#include "daemon/drivers/runtime_driver.hpp"
#include "tests/unit/schema/recording.hpp"

namespace {

using skep::drivers::NetworkDriver;
using skep::drivers::RestorePlan;
using skep::drivers::RestoreSource;
using skep::drivers::RuntimeDriver;
using skep::schema::Part;
using skep::test::Canned;
using skep::test::documents;
using skep::test::expect_all_of;
using skep::test::find_canned;
using skep::test::Recording;
using skep::test::told;

const std::string id(64, 'a');
const std::string exec_id(64, 'b');
const std::string digest = "sha256:" + std::string(64, 'c');

skep::drivers::ContainerRequest small_container() {
  skep::drivers::ContainerRequest request;
  request.id = id;
  request.spec.image = digest;
  request.netns = "/run/skep/netns/t";
  request.cgroup_parent = "/skep/node1";
  request.log_dir = "/var/lib/skep/logs/x";
  return request;
}

skep::drivers::ContainerRequest full_container() {
  skep::drivers::ContainerRequest request = small_container();
  request.spec.image = "docker.io/library/httpd:2.4";
  request.spec.command = {"httpd", "-X"};
  request.spec.args = {"-v"};
  request.spec.env = {"A=1"};
  request.spec.working_dir = "/srv";
  request.spec.user = "1:1";
  request.spec.groups = {"2"};
  request.spec.hostname = "web";
  request.spec.tty = request.spec.stdin_open = request.spec.read_only = true;
  request.spec.capability_add = {"ALL"};
  request.spec.capability_drop = {"CAP_CHOWN"};
  request.spec.privileges.seccomp = skep::model::SeccompMode::unconfined;
  request.spec.privileges.apparmor = skep::model::AppArmorMode::disabled;
  request.spec.sysctls = {{"net.ipv4.ip_forward", "1"}};
  request.spec.ulimits = {{"nofile", 1024, -1}};
  request.spec.oom_score_adj = -500;
  request.limits.nano_cpus = 500'000'000;
  request.limits.memory_bytes = 1 << 20;
  request.limits.pids = 100;
  skep::drivers::ContainerMount bind;
  bind.source = "/srv";
  bind.target = "/data";
  bind.read_only = true;
  skep::drivers::ContainerMount memory;
  memory.type = skep::drivers::ContainerMount::Type::tmpfs;
  memory.target = "/tmp";
  request.mounts = {bind, memory};
  request.spec.labels = {{"a", "b"}};
  request.log_max_bytes = 1 << 20;
  request.log_max_files = 3;
  return request;
}

skep::drivers::ExecRequest full_exec() {
  skep::drivers::ExecRequest request;
  request.id = id;
  request.exec_id = exec_id;
  request.argv = {"sh"};
  request.env = {"A=1"};
  request.user = "root";
  request.working_dir = "/";
  request.tty = request.privileged = true;
  request.stdin_fifo = "/run/in";
  request.stdout_fifo = "/run/out";
  request.stderr_fifo = "/run/err";
  request.rows = 24;
  request.cols = 80;
  return request;
}

}  // namespace

TEST_CASE("each canned reply matches its schema") {
  for (const auto& interface : skep::host::interfaces()) {
    for (const auto& operation : interface.operations) {
      const Canned* known = find_canned(interface.id, operation.name);
      const auto reply = known != nullptr ? known->reply : skep::test::kCannedNothing;
      CHECK(told(documents().check(interface.id, operation.name, Part::reply, reply)) == "fits");
      if (known == nullptr || known->item.empty()) continue;
      CHECK(told(documents().check(interface.id, operation.name, Part::item, known->item)) ==
            "fits");
    }
  }
}

TEST_CASE("the daemon's runtime requests match the schemas") {
  Recording driver;
  RuntimeDriver runtime(driver.plugin());
  driver.ok(runtime.fingerprint(
      [](const skep::drivers::RuntimeHealth& health) { CHECK(health.healthy); }));
  driver.ok(runtime.create(full_container()));
  driver.ok(runtime.create(small_container()));
  driver.ok(runtime.start(id));
  driver.ok(runtime.wait(id));
  driver.ok(runtime.stop(id, "", 0));
  driver.ok(runtime.stop(id, "SIGQUIT", 10'000));
  driver.ok(runtime.signal(id, "SIGHUP"));
  driver.ok(runtime.remove(id, true));
  driver.ok(runtime.inspect(id));
  driver.ok(runtime.list());
  driver.ok(runtime.release(id));
  driver.ok(runtime.pause(id, true));
  driver.ok(runtime.update(full_container()));
  driver.ok(runtime.exec_create(full_exec()));
  skep::drivers::ExecRequest small;
  small.id = id;
  small.exec_id = exec_id;
  small.argv = {"true"};
  driver.ok(runtime.exec_create(small));
  driver.ok(runtime.exec_start(id, exec_id));
  driver.ok(runtime.exec_resize(id, exec_id, 24, 80));
  driver.ok(runtime.exec_wait(id, exec_id));
  driver.ok(runtime.exec_close_stdin(id, exec_id));
  driver.ok(runtime.exec_kill(id, exec_id));
  skep::drivers::RegistryAuth auth;
  auth.username = "me";
  auth.password = "secret";
  auth.server_address = "registry.test";
  driver.ok(runtime.image_pull("docker.io/library/httpd:2.4", auth,
                               [](const skep::drivers::PullProgress& p) { CHECK(p.total == 1); }));
  driver.ok(runtime.image_pull("docker.io/library/httpd:2.4", std::nullopt, {}));
  driver.ok(runtime.image_inspect(digest));
  driver.ok(runtime.image_list());
  driver.ok(runtime.image_resolve("docker.io/library/httpd:2.4", auth));
  driver.ok(runtime.image_login("registry.test", auth));
  // Regression: a reference was refused as an object id of over 128 bytes.
  driver.ok(runtime.image_pull("registry.test/" + std::string(200, 'a') + ":1", std::nullopt, {}));
  driver.ok(runtime.image_remove(digest, false));
  const RestoreSource source = [] {
    RestorePlan plan;
    plan.objects = {{id, R"({"version":1})"}, {id, "null"}};
    plan.ids = {id};
    return plan;
  };
  driver.ok(runtime.restore_from(source));
  driver.ok(runtime.restore_done({id}));
  const std::set<std::string> seen = driver.check();
  expect_all_of(SKEP_RUNTIME_1, seen, {"events", "stats"});
  expect_all_of(SKEP_RUNTIME_EXEC_1, seen);
  expect_all_of(SKEP_RUNTIME_IMAGES_1, seen);
  CHECK(seen.contains("skep.base/1 configure"));
  CHECK(seen.contains("skep.base/1 restore"));
  CHECK(seen.contains("skep.base/1 restore_done"));
}

TEST_CASE("the daemon's requests for the bytes of images match the schemas, and leave no FIFO") {
  using boost::asio::awaitable;
  Recording driver;
  const skep::test::Place fifos;
  const std::string folder = fifos.folder + "/fifos";
  std::filesystem::create_directory(folder);
  skep::drivers::ContentDriver content(&driver.plugin(), folder);
  const skep::drivers::Source source = []() -> awaitable<skep::Result<std::optional<std::string>>> {
    co_return std::optional<std::string>();
  };
  const skep::drivers::Sink sink = [](std::string) -> awaitable<bool> { co_return true; };
  const std::string name = "docker.io/library/httpd:2.4";
  driver.ok(content.stat({digest}));
  driver.ok(content.manifest(name));
  driver.ok(content.read(digest, 1, sink));
  driver.ok(content.write(digest, source));
  driver.ok(content.tag(digest, name, skep::drivers::Keep::yes));
  driver.ok(content.load(source, skep::drivers::Keep::no));
  driver.ok(content.save({name, digest}, sink));
  driver.ok(content.push(name, skep::drivers::RegistryAuth{"me", "secret", "", ""}, {}));
  driver.ok(content.space());
  expect_all_of(SKEP_RUNTIME_CONTENT_1, driver.check());
  CHECK(std::filesystem::is_empty(folder));
}

TEST_CASE("the requests for a container's streams and files match the schemas") {
  Recording driver;
  RuntimeDriver runtime(driver.plugin());
  driver.ok(runtime.attach_open(id));
  driver.ok(runtime.attach_resize(id, 24, 80));
  driver.ok(runtime.attach_close_stdin(id));
  skep::drivers::FilesDriver files(&driver.plugin(), std::filesystem::temp_directory_path());
  const skep::drivers::ContainerPath where{id, "/etc", full_container().mounts};
  driver.ok(files.stat(where));
  driver.ok(files.read(where, [](std::string) -> boost::asio::awaitable<bool> { co_return true; }));
  driver.ok(files.write(where, {},
                        []() -> boost::asio::awaitable<skep::Result<std::optional<std::string>>> {
                          co_return std::nullopt;
                        }));
  const std::set<std::string> seen = driver.check();
  expect_all_of(SKEP_RUNTIME_ATTACH_1, seen);
  expect_all_of(SKEP_RUNTIME_FILES_1, seen);
}

TEST_CASE("a runtime driver that would ignore a restriction isn't asked to create the container") {
  Recording driver;
  RuntimeDriver runtime(driver.plugin());
  skep::drivers::ContainerRequest request = small_container();
  SECTION("no new privileges") {
    request.spec.privileges.no_new_privileges = true;
  }
  SECTION("a seccomp profile") {
    request.spec.privileges.seccomp_profile = "{}";
  }
  SECTION("an init") {
    request.spec.init = true;
  }
  CHECK_FALSE(driver.outcome(runtime.create(request)).has_value());
  CHECK(driver.requests("skep.runtime/1").empty());
}

TEST_CASE("a request with a subpath and a log server matches the schema") {
  skep::drivers::ContainerRequest request = small_container();
  request.mounts = {{.source = "/volume", .target = "/data", .subpath = "part"}};
  request.log_extras = {
      true,
      true,
      1,
      "tag",
      {{"a", "b"}},
      skep::model::LogServer{"syslog", "tls", "logs", 1, 2, 3, 4, 5, "rfc5424", true, true, true,
                             "/ca", "/cert", "/key", "tag", "name", "image"}};
  Recording driver;
  RuntimeDriver runtime(driver.plugin());
  driver.ok(runtime.create(request));
  CHECK(driver.check().contains("skep.runtime/1 create"));
}

TEST_CASE("the daemon's network requests match the schemas") {
  Recording driver(nlohmann::json{{"encryption", true}});
  NetworkDriver network(driver.plugin());
  driver.ok(network.capabilities());
  const skep::drivers::CreateNetwork small{.network = "n1", .name = "bridge"};
  driver.ok(network.create(small));
  skep::drivers::CreateNetwork full = small;
  full.subnet = "10.1.0.0/24";
  full.gateway = "10.1.0.1";
  full.mtu = 1450;
  full.options = {{"color", "blue"}};
  full.ingress = true;
  full.tunnel = {0, 4790, "192.0.2.1"};
  driver.ok(network.create(full));
  skep::drivers::CreateEndpoint endpoint;
  endpoint.network = "n1";
  endpoint.endpoint = "e1";
  driver.ok(network.endpoint_create(endpoint));
  endpoint.address = "10.1.0.2/24";
  endpoint.mac = "02:42:0a:01:00:02";
  driver.ok(network.endpoint_create(endpoint));
  skep::drivers::JoinEndpoint join{.network = "n1", .endpoint = "e1", .netns = "/run/skep/netns/t"};
  driver.ok(network.join(join));
  join.default_route = false;
  join.isolated = join.router = join.peers_only = join.no_metadata = true;
  driver.ok(network.join(join));
  driver.ok(network.nodes_apply({0, 1, {{"node1", "192.0.2.1", {4789}, 0, "0a", "241.0.0.1"}}}));
  driver.ok(network.key("node1-0"));
  driver.ok(network.reach({"probes", ""}));
  driver.ok(network.reach({"probes", "a note", full.tunnel, {}, "192.0.2.1", {"node2"}}));
  driver.ok(
      network.peers_apply("n1", {1, 2, {{"e2", "10.1.0.3", endpoint.mac, "192.0.2.2"}}, {"e3"}}));
  driver.ok(network.vips_apply("n1", {0, 1, {{"s1", "10.1.0.4"}}}));
  driver.ok(network.ingress_tunnel("n1"));
  driver.ok(network.firewall_check("n1", {{"tcp", 80}}));
  driver.ok(network.leave("n1", "e1", "/run/skep/netns/t"));
  driver.ok(network.leave("n1", "e1", ""));
  driver.ok(network.check("n1", "e1"));
  driver.ok(network.list());
  driver.ok(network.endpoint_remove("n1", "e1"));
  driver.ok(network.remove("n1"));
  driver.ok(network.restore_done({}));
  const std::set<std::string> seen = driver.check();
  expect_all_of(SKEP_NETWORK_1, seen);
  CHECK(seen.contains("skep.base/1 capabilities"));
}

TEST_CASE("a network driver is not asked for what it has no capability for") {
  Recording driver;
  NetworkDriver network(driver.plugin());
  const skep::drivers::CreateNetwork two{
      .network = "n1", .name = "n", .more_subnets = {{"10.2.0.0/24", "10.2.0.1"}}};
  CHECK(driver.outcome(network.create(two)).error().message.ends_with("support several subnets"));
  const skep::drivers::JoinEndpoint join{
      .network = "n1", .endpoint = "e1", .netns = "/n", .confined = true};
  CHECK(driver.outcome(network.join(join)).error().message.ends_with("support internal networks"));
}

TEST_CASE("the daemon's balancer requests match the schemas") {
  Recording driver;
  skep::drivers::BalancerDriver balancer(driver.plugin());
  const std::string mac = "02:42:0a:01:00:02";
  driver.ok(balancer.ingress_tunnel_set(
      "ingress", std::string(find_canned(SKEP_NETWORK_1, "ingress_tunnel")->reply)));
  driver.ok(balancer.endpoint_attach({"ingress", "node", "", "skep0", "172.30.0.1/16"}));
  driver.ok(
      balancer.endpoint_attach({"n1", "e1", "/run/skep/netns/t", "eth1", "10.1.0.2/24", mac}));
  const skep::drivers::LbBackend backend{"t1", "10.1.0.2", mac, "192.0.2.1", true};
  driver.ok(balancer.apply("ingress", {0, 1, {{"s1", {}, {{"tcp", 8080, 80}}, {backend}}}}));
  driver.ok(balancer.apply("n1", {1, 2, {{"s1", {"10.1.0.4"}, {}, {backend}}}, {"s2"}}));
  driver.ok(balancer.cut("n1", "t1"));
  driver.ok(balancer.endpoint_detach("n1", "e1"));
  driver.ok(balancer.release("n1"));
  CHECK(driver.check().contains("skep.lb/1 ingress_tunnel_set"));
}

TEST_CASE("a balancer that can't check clients gets their ports as closed, and check says so") {
  Recording driver(nlohmann::json{{"protocols", {"tcp"}}});
  skep::drivers::BalancerDriver balancer(driver.plugin());
  skep::drivers::LbService service{"s1", {}, {{"tcp", 8080, 80}}, {}};
  service.allow.push_back("192.0.2.0/24");
  driver.ok(balancer.apply("ingress", {0, 1, {service}}));
  const nlohmann::json sent = driver.requests(SKEP_LB_1).at(0).at("upsert").at(0);
  CHECK(sent.at("ports").empty());
  CHECK(sent.at("closed_ports").at(0).at("published") == 8080);
  CHECK_FALSE(sent.contains("allow"));
  CHECK(driver.outcome(balancer.check("ingress")).value().at(0).starts_with("port 8080/tcp stays"));
  driver.ok(balancer.apply("ingress", {1, 2, {}, {"s1"}}));
  CHECK(driver.outcome(balancer.check("ingress")).value().empty());
  CHECK(driver.outcome(balancer.stats("ingress")).value().tables.empty());
  CHECK(driver.check().contains("skep.lb/1 stats"));
}

TEST_CASE("an oversized full set is paged, and an oversized diff is refused") {
  Recording driver;
  NetworkDriver network(driver.plugin());
  skep::drivers::NumberedChange<skep::drivers::ClusterNode> change{0, 2};
  change.upsert.assign(8'000, {id + id, "192.0.2.1"});
  driver.ok(network.nodes_apply(change));
  change.base_generation = 1;
  CHECK(driver.outcome(network.nodes_apply(change)).error().kind == skep::ErrorKind::precondition);
  const std::vector<nlohmann::json> pages = driver.requests(SKEP_NETWORK_1);
  REQUIRE(pages.size() == 2);
  CHECK(pages[0].value("more", false));
  CHECK_FALSE(pages[1].value("more", false));
  CHECK(pages[0]["upsert"].size() + pages[1]["upsert"].size() == change.upsert.size());
}
