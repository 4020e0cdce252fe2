// What requests allocate (subnets, VXLAN ids, ports), and what they refuse.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/requests/rollout_requests.hpp"
#include "core/rules/network_attachments.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/validate.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::test {
namespace {

constexpr model::PortProtocol kUdp = model::PortProtocol::udp;

model::PortConfig port(uint16_t published,
                       model::PortProtocol protocol = model::PortProtocol::tcp) {
  return {"", protocol, 80, published};
}

model::ServiceSpec publishing(const std::string& name, std::vector<model::PortConfig> ports) {
  model::ServiceSpec spec = World::spec(name, 1);
  spec.endpoint = {.ports = std::move(ports)};
  return spec;
}

}  // namespace

TEST_CASE("addresses are parsed strictly and round-trip") {
  CHECK(cidr("10.0.255.5/24").str() == "10.0.255.5/24");
  CHECK(model::mac_of(cidr("10.0.255.5/24").address) == "02:42:0a:00:ff:05");
  for (const char* text : {"", "1.2.3.4", "1.2.3/8", "1.2.3.4.5/8", "1.2.3.256/8", "1.02.3.4/8",
                           "1..3.4/8", "1.2.3.4/33", "1.2.3.4/", "1.2.3.-4/8", "::1/8"}) {
    CHECK_FALSE(model::Cidr::parse(text));
  }
}

TEST_CASE("subnets and VXLAN ids continue after those of a removed network") {
  World world(1);
  const uint64_t version = world.store().cluster()->meta.version;
  const auto first = world.store().network(world.add_network("a").value());
  CHECK(first->subnet.str() == "10.0.1.0/24");
  CHECK(first->gateway.str() == "10.0.1.1");
  REQUIRE(world.remove(first->id));
  const auto second = world.store().network(world.add_network("a").value());
  CHECK(second->subnet.str() == "10.0.2.0/24");
  CHECK(second->vxlan_id == first->vxlan_id + 1);
  CHECK(world.store().cluster()->meta.has_spec_of(version));
}

TEST_CASE("subnets wrap around the pools, and exhaustion is an error") {
  World world(1);
  world.edit(world.store().cluster()->id, [](model::Cluster& cluster) {
    cluster.address_pools = {"10.0.0.0/23", "172.30.0.0/24"};
  });
  const model::NetworkId first = world.add_network("a").value();
  REQUIRE(world.add_network("b"));
  CHECK(outcome(world.add_network("c")).starts_with("503 no subnet left"));
  REQUIRE(world.remove(first));
  CHECK(world.store().network(world.add_network("c").value())->subnet == cidr("10.0.1.0/24"));
}

TEST_CASE("ingress avoids the first node's routes, unless they cover every subnet") {
  const auto ingress_beside = [](std::vector<model::Cidr> routes) {
    const store::Store empty;
    store::Draft draft(empty);
    requests::bootstrap_cluster(
        draft, {.id = {{1, 1}}},
        {.id = {{1, 2}}, .description = {.routes = routes}, .role = model::NodeRole::manager},
        {{1, 3}});
    return draft.network_by_name("ingress")->subnet.str();
  };
  CHECK(ingress_beside({}) == "10.0.0.0/24");
  CHECK(ingress_beside({cidr("10.0.0.0/16")}) == "10.1.0.0/24");
  CHECK(ingress_beside({cidr("10.0.0.0/8"), cidr("10.0.0.64/26")}) == "10.0.1.0/24");
  CHECK(ingress_beside({cidr("10.0.7.0/24")}) == "10.1.0.0/24");  // a database may be at 10.0.0.5
  CHECK(ingress_beside({cidr("10.0.0.0/9"), cidr("10.128.0.0/9")}) == "10.0.0.0/24");
}

TEST_CASE("a bad network is refused and changes nothing") {
  World world(1);
  world.edit(world.node(0),
             [](model::Node& node) { node.description.routes = {cidr("192.168.1.0/24")}; });
  REQUIRE(world.add_network("a"));
  REQUIRE(world.add_network({.name = "two",
                             .options = {{std::string(model::kVxlanIdOption), "7"}},
                             .subnet = cidr("10.6.0.0/24"),
                             .more_subnets = {{cidr("10.7.1.0/24")}}}));
  const uint64_t entries = world.entries();
  const model::Cidr subnet = cidr("10.9.0.0/24");
  const std::vector<std::pair<model::NetworkSpec, std::string>> cases = {
      {{"a b"}, "400 Name"},
      {{"A"}, "409 network with name A already exists"},
      {{"host"}, "403 host is a pre-defined"},
      {{"ingress"}, "403 ingress is a pre-defined"},
      {{"b", "weave"}, "404 plugin"},
      {{.name = "b", .labels = {{"a", std::string(70'000, 'x')}}}, "413"},
      {{.name = "b", .options = {{std::string(model::kMtuOption), "1400x"}}}, "400 Options"},
      {{.name = "b", .subnet = cidr("10.0.1.128/25")}, "overlaps network a"},
      {{.name = "b", .subnet = cidr("192.168.0.0/16")}, "overlaps a route of node node1"},
      {{.name = "b", .subnet = cidr("10.77.0.0/24")}, "overlaps the address of node node1"},
      {{.name = "b", .subnet = cidr("127.1.0.0/24")}, "reserved range"},
      {{.name = "b", .subnet = cidr("10.9.0.1/24")}, "should be 10.9.0.0/24"},
      {{.name = "b", .subnet = cidr("10.9.0.0/31")}, "smaller than"},
      {{.name = "b", .ip_range = subnet}, "needs a subnet"},
      {{.name = "b", .subnet = subnet, .ip_range = cidr("10.9.0.0/23")}, "not inside"},
      {{.name = "b", .subnet = subnet, .ip_range = cidr("10.9.0.0/31")}, "has no address"},
      {{.name = "b", .subnet = subnet, .gateway = subnet.last()}, "not a host"},
      {{.name = "b", .auxiliary = {{"x", "10.9.0.5"}}}, "needs a subnet"},
      {{.name = "b", .subnet = subnet, .auxiliary = {{"x", "10.8.0.5"}}}, "not a host"},
      {{.name = "b", .subnet = cidr("10.9.0.0/30"), .auxiliary = {{"x", "10.9.0.2"}}},
       "has no address"},
      {{.name = "b", .more_subnets = {{subnet}}}, "needs a subnet"},
      {{.name = "b", .subnet = subnet, .more_subnets = {{cidr("10.9.0.128/25")}}},
       "and 10.9.0.128/25 overlap"},
      {{.name = "b", .subnet = subnet, .more_subnets = {{cidr("10.0.1.0/24")}}},
       "overlaps network a"},
      {{.name = "b", .subnet = cidr("10.7.0.0/16")}, "overlaps network two (10.7.1.0/24)"},
      {{.name = "b", .options = {{std::string(model::kVxlanIdOption), "7,8"}}},
       "expected one number"},
      {{.name = "b", .options = {{std::string(model::kVxlanIdOption), "7"}}},
       "in use by network two"},
  };
  for (const auto& [spec, expected] : cases) {
    const std::string said = outcome(world.add_network(spec));
    CAPTURE(said, expected);
    CHECK(said.find(expected) != std::string::npos);
  }
  CHECK(outcome(world.remove(model::NetworkId{{1, 1}})).starts_with("404"));
  CHECK(world.entries() == entries);
}

TEST_CASE("pools, the data path port, aliases and the drain label are validated") {
  CHECK(model::validate_cluster_networking({}));
  CHECK_FALSE(model::validate_cluster_networking({.address_pools = {"fd00::/8"}}));
  CHECK_FALSE(model::validate_cluster_networking({.subnet_size = 7}));
  CHECK_FALSE(model::validate_cluster_networking({.subnet_size = 30}));
  CHECK_FALSE(model::validate_cluster_networking({.data_path_port = 80}));
  CHECK(model::validate_network_attachments({{"a", {"db_1.example.org"}}}));
  CHECK_FALSE(model::validate_network_attachments({{"a", {"db..org"}}}));
  CHECK(model::drain_time({}).value() == std::chrono::milliseconds(250));
  CHECK(model::drain_time({{"skep.drain-time", "0s"}}).value().count() == 0);
  CHECK_FALSE(model::drain_time({{"skep.drain-time", "-1s"}}));
}

TEST_CASE("a service's networks are stored by id, and wrong ones are refused") {
  World world(1);
  const std::string id = world.add_network("a").value().str();
  const auto on = [&](const std::vector<std::string>& networks) {
    return outcome(world.add_service(world.attached("web", 1, networks)));
  };
  CHECK(on({"b"}) == "404 network b not found");
  CHECK(on({"none"}).starts_with("403"));
  CHECK(on({"ingress"}).starts_with("400"));
  CHECK(on({id.substr(0, 5)}).ends_with("is ambiguous; use its ID, from `skep network ls`"));
  CHECK(on({"a", id}) == "400 network a is given twice");
  REQUIRE(on({"a"}) == "ok");
  CHECK(world.store().spec_of(*world.store().service_by_name("web"))->task.networks[0].target ==
        id);
}

TEST_CASE("a network can be removed and created again while its last tasks are stopping") {
  World world(1);
  for (int round = 0; round < 3; ++round) {
    const model::NetworkId network = world.add_network("a", "10.9.0.0/24").value();
    const model::ServiceId web = world.start(world.attached("web", 2, {"a"}));
    CHECK(world.running(web) == 2);
    CHECK(outcome(world.remove(network)) ==
          "409 network a is in use by service web; remove or update that service first");
    REQUIRE(world.remove(web));
    REQUIRE(world.remove(network));
  }
}

TEST_CASE("ingress is removed while no port is published, and no port is published without it") {
  World world(2);
  const auto add_ingress = [&](const model::NetworkSpec& spec) {
    return outcome(world.ask([&](store::Draft& draft) {
      return requests::create_network(draft, spec, world.ids(), requests::NetworkRole::ingress);
    }));
  };
  const model::NetworkId first = world.store().network_by_name("ingress")->id;
  const model::ServiceId web = world.create(publishing("web", {port(8080)}));
  CHECK(outcome(world.remove(first)) ==
        "409 network ingress is in use by service web; remove or update that service first");
  CHECK(add_ingress({"mesh"}).starts_with("409 an ingress network already exists"));
  REQUIRE(world.update(web, publishing("web", {})));
  REQUIRE(world.remove(first));
  CHECK(outcome(world.roll_back(web)).starts_with("400 a port can't be published without"));
  CHECK(outcome(world.add_service(publishing("b", {port(81)}))).starts_with("400 a port can't"));
  CHECK(add_ingress({.name = "mesh", .internal = true}).starts_with("400"));
  REQUIRE(add_ingress({"ingress"}) == "ok");
  CHECK(world.store().network_by_name("ingress")->vxlan_id == 0);
  CHECK(world.add_service(publishing("b", {port(81)})));
}

TEST_CASE("only a task on internal networks alone is confined") {
  World world(1);
  REQUIRE(world.add_network({.name = "in", .internal = true}));
  REQUIRE(world.add_network("out"));
  const auto stored = [&](const std::string& name, const std::vector<std::string>& networks) {
    const model::ServiceId id = world.create(world.attached(name, 1, networks));
    return *world.store().spec_of(*world.store().service(id));
  };
  const model::ServiceSpec both = stored("both", {"in", "out"});
  CHECK_FALSE(model::is_confined(both.task));
  CHECK(model::is_confined(stored("db", {"in"}).task));
  CHECK_FALSE(model::is_confined(stored("none", {}).task));
}

TEST_CASE(
    "an attachment names its interface and sets its sysctls, and a misspelled option is refused") {
  const auto with = [](const std::string& key, const std::string& value) {
    return model::NetworkAttachment{.target = "a", .options = {{key, value}}};
  };
  const auto named = [&](const std::string& name) {
    return with(model::kInterfaceNameOption, name);
  };
  const auto sysctls = [&](const std::string& list) {
    return with(model::kInterfaceSysctlsOption, list);
  };
  const auto interfaces = model::task_interfaces(
      {sysctls("net.ipv4.conf.IFNAME.log_martians=1,net.ipv4.neigh.ifname.locktime=5"),
       named("eth0")});
  REQUIRE(interfaces.size() == 3);
  CHECK(interfaces[0].name == "eth1");
  CHECK(interfaces[1].sysctls ==
        model::Labels{{"ipv4/conf/eth2/log_martians", "1"}, {"ipv4/neigh/eth2/locktime", "5"}});
  CHECK(interfaces[2].name == "eth0");
  for (const model::NetworkAttachment& bad :
       {with("com.docker.network.endpoint.name", "v"), named("lo"), named("all"), named("a/b"),
        named("sixteen_letters_"), sysctls(""), sysctls("net.ipv4.conf.eth0.forwarding=1"),
        sysctls("net.ipv4.conf.IFNAME.forwarding"), sysctls("net.ipv4.conf.IFNAME.a/b=1")}) {
    CHECK(outcome(model::validate_network_attachments({bad}))
              .starts_with("400 TaskTemplate.Networks.Driver"));
  }
  CHECK_FALSE(model::validate_network_attachments({named("db"), named("db")}));
  CHECK(
      outcome(model::validate_network_attachments({sysctls("net.ipv6.conf.IFNAME.disable_ipv6=0")}))
          .starts_with("501"));
}

TEST_CASE("a port has one owner for each protocol, and the cluster's own ports are refused") {
  World world(1);
  world.edit(world.node(0), [](model::Node& node) { node.manager = {1, "10.77.0.1:4000"}; });
  world.create(publishing("web", {port(8080)}));
  const uint64_t entries = world.entries();
  for (const auto& taken :
       {port(8080), port(2377), port(4000), port(4789, kUdp), port(4790, kUdp), port(81)}) {
    CHECK(
        outcome(world.add_service(publishing("b", {port(0), port(81), taken}))).starts_with("400"));
  }
  CHECK(outcome(world.add_service(publishing("b", std::vector(2769, port(0)))))
            .starts_with("503 no tcp port left"));
  CHECK_FALSE(model::validate_endpoint({model::EndpointMode::dnsrr, {port(81)}}));
  CHECK(world.entries() == entries);
  CHECK(world.add_service(publishing("b", {port(8080, kUdp)})));
}

model::PortConfig host_port(uint16_t published) {
  return {.target = 80, .published = published, .mode = model::PublishMode::host};
}

TEST_CASE("services share a host-mode port, but not with an ingress port or the cluster") {
  World world(1);
  const model::ServiceId first = world.create(publishing("first", {host_port(30000)}));
  const model::ServiceId second = world.create(publishing("second", {host_port(30000)}));
  CHECK(world.tasks(second)[0]->status.error() ==
        "no suitable node (host-mode port already in use on 1 node)");
  CHECK(outcome(world.add_service(publishing("b", {port(30000)})))
            .ends_with("host-published port; publish another port"));
  const model::ServiceId mesh = world.create(publishing("mesh", {port(0)}));
  CHECK(world.store().service(mesh)->ports == std::vector{port(30001)});
  CHECK(outcome(world.add_service(publishing("b", {host_port(30001)})))
            .ends_with("ingress port; publish another port"));
  CHECK(outcome(world.update(first, publishing("first", {host_port(2377)}))).starts_with("400"));
  CHECK(model::validate_endpoint({model::EndpointMode::dnsrr, {host_port(81)}}));
  CHECK_FALSE(model::validate_endpoint({.ports = std::vector(257, host_port(0))}));
  world.agents_obey();
  REQUIRE(world.remove(first));
  CHECK_FALSE(world.tasks(second)[0]->node);  // until the other service's task has stopped
  world.settle();
  CHECK(world.running(second) == 1);
}

TEST_CASE("a host-mode port whose number a node chose is taken too") {
  World world(1);
  const model::ServiceId any = world.start(publishing("any", {host_port(0)}));
  world.edit(world.tasks(any)[0]->id, [](model::Task& task) {
    task.status.host_ports = {host_port(29000), host_port(443)};
  });
  CHECK(world.add_service(publishing("despite-a-false-report", {port(443)})));
  CHECK(outcome(world.add_service(publishing("mesh", {port(29000)}))).starts_with("400"));
  CHECK_FALSE(world.tasks(world.create(publishing("fixed", {host_port(29000)})))[0]->node);
  CHECK(world.tasks(world.create(publishing("other", {host_port(0)})))[0]->node);
}

// Docker accepts these services, and then rejects each of their tasks (moby 34215, 41437).
TEST_CASE("a service on the host network is refused what needs a namespace of its own") {
  World world(1);
  REQUIRE(world.add_network("a"));
  const auto refused = [&](const std::function<void(model::ServiceSpec&)>& change) {
    model::ServiceSpec spec = world.attached("web", 1, {"host"});
    change(spec);
    return outcome(world.add_service(spec)).starts_with("400");
  };
  CHECK(refused([](auto& spec) { spec.task.networks.push_back({"a"}); }));
  CHECK(refused([](auto& spec) { spec.task.networks[0].aliases = {"www"}; }));
  CHECK(refused([](auto& spec) { spec.endpoint->ports = {port(8080)}; }));
  CHECK(refused([](auto& spec) { spec.task.container.sysctls["net.core.somaxconn"] = "9"; }));
  CHECK_FALSE(refused([](auto& spec) { spec.endpoint->ports = {host_port(8080)}; }));
  const auto web = world.store().service_by_name("web");
  CHECK(world.store().spec_of(*web)->task.host_ports == std::vector{host_port(80)});
}

TEST_CASE("the networks host and bridge take no address, and need no driver of the cluster") {
  World world(1);
  REQUIRE(world.add_network("a"));
  const model::ServiceId both = world.create(world.attached("both", 1, {"bridge", "a"}));
  CHECK(world.tasks(both)[0]->addresses.size() == 1);
  CHECK(world.store().service(both)->virtual_ips.size() == 1);
  REQUIRE(world.update(both, world.attached("both", 1, {"a"})));
  CHECK(world.roll_back(both));
  world.edit(world.node(0), [](model::Node& node) { node.description.plugins.clear(); });
  CHECK(world.tasks(world.create(world.attached("web", 1, {"host"})))[0]->node);
}

TEST_CASE("a chosen port keeps its number, and a change of ports replaces no task") {
  World world(1);
  const model::ServiceId web = world.start(publishing("web", {port(30000), port(0)}));
  const auto tasks = world.tasks(web);
  REQUIRE(world.update(web, publishing("web", {port(0), port(0)})));
  CHECK(world.store().service(web)->ports == std::vector{port(30001), port(30002)});
  REQUIRE(world.update(web, publishing("web", {port(0), port(30001)})));
  CHECK(world.store().service(web)->ports == std::vector{port(30002), port(30001)});
  REQUIRE(world.tasks(web).size() == 1);
  CHECK(world.tasks(web)[0]->id == tasks[0]->id);
  CHECK(world.tasks(web)[0]->spec_version == world.store().service(web)->spec_version);
}

TEST_CASE("a rollback to a port that is taken is refused, and an automatic one pauses") {
  World world(1);
  const model::ServiceId web = world.start(publishing("web", {port(8080)}));
  model::ServiceSpec next = publishing("web", {port(8081)});
  next.task.force_update = 1;
  next.update = {.failure_action = model::UpdateFailureAction::rollback};
  REQUIRE(world.update(web, next));
  const model::ServiceId other = world.create(publishing("other", {port(8080)}));
  CHECK(outcome(world.roll_back(web))
            .starts_with("400 port '8080' is already in use by service 'other'"));
  world.report(*world.tasks(web).back(), model::TaskState::rejected);
  const model::Rollout status = *world.store().service(web)->rollout;
  CHECK(model::update_state_name(status) == "paused");
  CHECK(status.note.find("can't roll back: port '8080'") != std::string::npos);
  REQUIRE(world.remove(other));
  REQUIRE(world.roll_back(web));
  CHECK(world.store().service(web)->ports == std::vector{port(8080)});
}

TEST_CASE("tasks wait for a node with an overlay driver or a balancer, and report why") {
  World world(1);
  world.edit(world.node(0), [](model::Node& node) { node.description.plugins.clear(); });
  REQUIRE(world.add_network("a"));
  const model::ServiceId db = world.create(world.attached("db", 1, {"a"}));
  const model::ServiceId web = world.create(publishing("web", {port(80)}));
  CHECK(world.tasks(db)[0]->status.error() ==
        "no suitable node (no overlay network driver on 1 node)");
  CHECK(world.tasks(web)[0]->status.error() ==
        "no suitable node (no load balancer for published ports on 1 node)");
  REQUIRE(world.update(web, publishing("web", {})));
  CHECK(world.tasks(web)[0]->node);
  world.regain(0);
  CHECK(world.tasks(db)[0]->node);
}

TEST_CASE(
    "a service's first port moves the tasks of a node without a balancer, unless they have data") {
  World world(2);
  world.edit(world.node(0), [](model::Node& node) { node.description.plugins.clear(); });
  model::ServiceSpec spec = World::spec("web", 2);
  spec.labels["skep.volumes"] = "pin";
  const bool has_data = GENERATE(false, true);
  if (has_data)
    spec.task.container.mounts = {
        {.type = model::MountType::volume, .source = "data", .target = "/data"}};
  const model::ServiceId web = world.start(spec);
  REQUIRE(world.spread(web)[0] == 1);
  spec.endpoint = publishing("web", {port(80)}).endpoint;
  REQUIRE(world.update(web, spec));
  for (int step = 0; step < 4; ++step) world.agents_obey();
  CHECK(world.spread(web)[0] == (has_data ? 1 : 0));
  CHECK(world.tasks(web).size() == (has_data ? 2 : 3));
  CHECK(world.running(web) == 2);
}

TEST_CASE("a network stays while a canary's other slots may get the version that has it") {
  World world(1);
  const model::NetworkId back = world.add_network("back").value();
  const model::ServiceId web = world.add_service(world.attached("web", 1, {"back"})).value();
  world.agents_obey();
  REQUIRE(world.ask([&](store::Draft& draft) {
    return requests::begin_canary(draft, web, draft.service(web)->meta.version,
                                  world.attached("web", 1, {}), 1);
  }));
  for (int step = 0; step < 4; ++step) world.agents_obey();
  CHECK(outcome(world.remove(back)) ==
        "409 network back is in use by service web; remove or update that service first");
  REQUIRE(world.ask(requests::promote_canary, web));
  CHECK(world.remove(back));
}

}  // namespace skep::test
