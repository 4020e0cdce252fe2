// Tests networks and published ports as Docker's clients see them, on managers and on workers.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "core/store/draft.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/docker_json/tables.hpp"
#include "tests/unit/api/api_world.hpp"

namespace skep::api::test {

using Json = nlohmann::json;

namespace {

template <class Id>
Id id_of_digit(char digit) {
  return Id::parse(std::string(model::kIdLength, digit)).value();
}

model::Network overlay(char digit, const std::string& name) {
  model::Network network;
  network.id = id_of_digit<model::NetworkId>(digit);
  network.spec.name = name;
  network.spec.labels["is"] = name;
  network.ingress = name == "ingress";
  network.subnet = model::Cidr::parse("10.0.1.0/24").value();
  network.gateway = model::Ipv4::parse("10.0.1.1").value();
  return network;
}

// A manager with the networks ingress, used, idle and spare. The service web is on `used`,
// publishes a port that the allocator chose, and has one running task.
struct ClusterWorld : ManagerWorld {
  ClusterWorld() {
    store::Draft draft(cluster.store);
    draft.put(model::Cluster{.id = {{1, 1}}});
    const model::Network used = overlay('2', "used");
    for (const auto& network :
         {overlay('1', "ingress"), used, overlay('3', "idle"), overlay('4', "spare")}) {
      draft.put(network);
    }
    model::Service service;
    service.id = id_of_digit<model::ServiceId>('5');
    service.name = spec.name = "web";
    service.ports = {{"", model::PortProtocol::tcp, 80, 30000}};
    service.virtual_ips = {{used.id, model::Cidr::parse("10.0.1.2/24").value()}};
    spec.task.container.image = "httpd:latest";
    spec.task.networks = {{used.id.str(), {}}};
    spec.endpoint.emplace().ports = {{"", model::PortProtocol::tcp, 80, 0}};
    draft.put_spec({service.id, 1}, spec);
    draft.put(service);
    task.id = id_of_digit<model::TaskId>('6');
    task.service = service.id;
    task.spec_version = 1;
    task.desired = task.status.state = model::TaskState::running;
    task.addresses = {{used.id, model::Cidr::parse("10.0.1.3/24").value()}};
    draft.put(task);
    cluster.store.apply(1, draft.transaction({5'000'000'000}));
  }

  template <class Row>
  void put(const Row& row) {
    change([&](store::Draft& draft) { draft.put(row); });
  }

  void put_node(char digit, model::NodeState state, model::Port held) {
    model::Node node;
    node.id = id_of_digit<model::NodeId>(digit);
    node.status.state = state;
    node.description.hostname = std::string("node") + digit;
    node.description.ports_in_use = {held};
    put(node);
  }

  model::ServiceSpec spec;
  model::Task task;
};

std::string network_names(const Response& answer) {
  REQUIRE(answer.status == 200);
  std::string names;
  for (const Json& network : Json::parse(answer.body)) {
    names += (names.empty() ? "" : " ") + network["Name"].get<std::string>();
  }
  return names;
}

TEST_CASE("a network is created and shown as requested") {
  ClusterWorld world;
  const Json sent = Json::parse(R"({"Name":"n","Driver":"overlay","Scope":"swarm","Attachable":true,
      "Internal":true,"EnableIPv6":false,"EnableIPv4":true,"Labels":{"a":""},"Options":{"k":"v"},
      "IPAM":{"Driver":"default","Options":null,
        "Config":[{"Subnet":"10.0.1.0/24","IPRange":"10.0.1.128/25","Gateway":"10.0.1.1"},
          {"Subnet":"10.0.2.0/24","Gateway":"10.0.2.7","AuxiliaryAddresses":{"a":"10.0.2.9"}}]}})");
  model::Network network = overlay('9', "");
  world.cluster.next_network = network.id;
  CHECK(told(world.ask("POST", "/networks/create", sent.dump())) ==
        R"(201 {"Id":")" + network.id.str() + R"(","Warning":""})");
  network.spec = world.cluster.created_network;
  CHECK(network.spec.subnet == network.subnet);
  CHECK(network.spec.gateway == network.gateway);
  world.put(network);
  const Json shown = world.get("/networks/n");
  for (const auto& item : sent.items()) CHECK(shown.at(item.key()) == item.value());
}

TEST_CASE("a network belongs to the cluster if its driver is global or its scope is swarm") {
  ClusterWorld world;
  const auto create = [&](const std::string& members) {
    return told(world.ask("POST", "/networks/create", R"({"Name":"n",)" + members + "}"));
  };
  CHECK(create(R"("Driver":"macvlan")") == "503 this world creates no local networks");
  CHECK(create(R"("Driver":"macvlan","Scope":"swarm")").starts_with("201"));
  CHECK(create(R"("Driver":"mesh")").starts_with("201"));
  CHECK(world.cluster.created_network.driver == "mesh");
}

TEST_CASE("invalid or unimplemented network settings are rejected by name") {
  ClusterWorld world;
  const auto [members, status, words] = GENERATE(table<std::string, int, std::string>({
      {R"("Driver":"weave")", 404, "this node has: bridge, macvlan, mesh"},
      {R"("Driver":"mesh","Scope":"local")", 400, "has no local networks"},
      {R"("Driver":"mesh","Ingress":true)", 400, "needs the driver overlay"},
      {R"("Scope":"local")", 501, "Scope local"},
      {R"("EnableIPv6":true)", 501, "EnableIPv6"},
      {R"("EnableIPv4":false)", 501, "EnableIPv4 false"},
      {R"("ConfigOnly":true)", 501, "ConfigOnly"},
      {R"("IPAM":{"Driver":"dhcp"})", 501, "IPAM.Driver"},
      {R"("IPAM":{"Config":[{"Subnet":"fd00::/64"}]})", 501, "IPv6"},
      {R"("IPAM":{"Config":[{"Subnet":"10.0.0.0/33"}]})", 400, "not a valid subnet"},
      {R"("IPAM":{"Config":[{"Gateway":"0.0.0.0"}]})", 400, "not a valid address"},
      {R"("IPAM":{"Config":7})", 400, "IPAM.Config: expected a list"},
      {R"("Scope":"moon")", 400, "moon"},
  }));
  const Response answer =
      world.ask("POST", "/networks/create", R"({"Name":"n","Driver":"overlay",)" + members + "}");
  INFO(members + " " + answer.body);
  CHECK(answer.status == status);
  CHECK(answer.body.find(words) != std::string::npos);
  CHECK(world.cluster.created_network.name.empty());
}

TEST_CASE("a worker shows the cluster's networks with its own containers, but can't change them") {
  ApiWorld world;
  world.cluster.membership.state = manager::LocalState::active;
  world.networks.push_back({"b", "bridge", "bridge", "", "", {}});
  world.cluster_networks = {overlay('2', "used")};
  world.add_container("c").networks = {
      {"bridge", "b", "e0", "172.17.0.2", 16, "", ""},
      {"used", world.cluster_networks[0].id.str(), "e1", "10.0.1.3", 24, "", ""}};
  CHECK(network_names(world.ask("GET", "/networks")) == "bridge used");
  CHECK(world.get("/networks/22")["Containers"]["c"]["IPv4Address"] == "10.0.1.3/24");
  for (const Response& answer : {world.ask("POST", "/networks/create", R"({"Driver":"overlay"})"),
                                 world.ask("DELETE", "/networks/used")}) {
    CHECK(told(answer).starts_with("503 This node is not a swarm manager."));
  }
  CHECK(told(world.ask("POST", "/networks/prune")) == R"(200 {"NetworksDeleted":[]})");
  CHECK(world.ask("DELETE", "/networks/bridge").status == 403);
}

TEST_CASE("networks are read fresh when there is a leader, and as last known when there is none") {
  ClusterWorld world;
  world.cluster.catch_up = [&] {
    world.put(overlay('9', "new"));
    return Status();
  };
  CHECK(world.ask("GET", "/networks/new").status == 200);
  world.cluster.catch_up = []() -> Status { return fail(ErrorKind::unavailable, "no leader"); };
  CHECK(network_names(world.ask("GET", "/networks")) == "ingress used idle spare new");
  CHECK(told(world.ask("DELETE", "/networks/idle")) == "503 no leader");
  for (const char* path : {"/services", "/tasks", "/nodes", "/swarm"}) {
    CHECK(told(world.ask("GET", path)) == "503 no leader");
  }
}

TEST_CASE("prune removes unused networks that match the filters") {
  ClusterWorld world;
  const auto prune = [&](const char* filters) {
    return told(world.ask_filtered("POST", "/networks/prune", filters));
  };
  CHECK(network_names(world.ask_filtered("GET", "/networks", R"({"dangling":["1"]})")) ==
        "idle spare");
  CHECK(prune(R"({"until":["1h"]})") == R"(200 {"NetworksDeleted":["idle","spare"]})");
  CHECK(prune(R"({"label":["is=idle"]})") == R"(200 {"NetworksDeleted":["idle"]})");
  CHECK(prune(R"({"label!":["is=idle"]})") == R"(200 {"NetworksDeleted":["spare"]})");
  CHECK(prune(R"({"until":["4"]})") == R"(200 {"NetworksDeleted":[]})");
  CHECK(prune(R"({"until":["soon"]})") == "400 invalid filter 'until=soon'");
  CHECK(prune(R"({"until":["1","2"]})") == "400 more than one until filter specified");
  world.cluster.network_removal = fail(ErrorKind::conflict, "in use");
  CHECK(prune("{}") == R"(200 {"NetworksDeleted":[]})");
  world.cluster.network_removal = fail(ErrorKind::unavailable, "no leader");
  CHECK(prune("{}") == "503 no leader");
}

TEST_CASE("a spec's networks and ports come back as they were sent") {
  const auto echoed = [](const Json& sent) {
    return Json::parse(
        docker_json::value_text(docker_json::parse_service_spec(sent.dump()).value()));
  };
  Json sent = Json::parse(R"({"TaskTemplate":{"Networks":[{"Target":"b","Aliases":["x"]},
      {"Target":"a","Aliases":[],"DriverOpts":{}}]},"EndpointSpec":{"Mode":"vip","Ports":[
      {"Name":"dns","Protocol":"udp","TargetPort":53,"PublishMode":"ingress"},
      {"Protocol":"tcp","TargetPort":80,"PublishedPort":0,"PublishMode":"ingress"}]}})");
  sent["Networks"] = Json::parse(R"([{"Target":"old"}])");
  CHECK(echoed(sent)["EndpointSpec"] == sent["EndpointSpec"]);
  CHECK(echoed(sent)["TaskTemplate"]["Networks"] == sent["TaskTemplate"]["Networks"]);
  sent["TaskTemplate"]["Networks"].clear();
  CHECK(echoed(sent)["TaskTemplate"]["Networks"] == sent["Networks"]);
  sent["EndpointSpec"]["Ports"][0]["PublishMode"] = "mesh";
  CHECK(docker_json::parse_service_spec(sent.dump()).error().kind == ErrorKind::invalid);
}

TEST_CASE("an update that names its network keeps the template, and local networks are refused") {
  ClusterWorld world;
  const auto update = [&](const std::string& network) {
    return world.update_web("httpd", R"("Networks":[{"Target":")" + network + R"("}],)");
  };
  CHECK(update("used").starts_with("200"));
  CHECK(world.stored() == world.spec.task);
  CHECK(update("nope") == "404 network nope not found");
  CHECK(update("none").starts_with("403"));
  CHECK(update("bridge").starts_with("200"));
  CHECK(world.cluster.updated_service.task.networks.at(0).target == "bridge");
  // Docker's client compares this id with the spec's for --network-rm.
  CHECK(world.get("/networks/host?scope=swarm")["Id"] == "host");
}

TEST_CASE("services and tasks show allocated as well as requested values") {
  ClusterWorld world;
  Json endpoint = world.get("/services/web")["Endpoint"];
  CHECK_FALSE(endpoint["Spec"]["Ports"].at(0).contains("PublishedPort"));
  CHECK(endpoint["Ports"][0]["PublishedPort"] == 30000);
  CHECK(endpoint["VirtualIPs"][0]["Addr"] == "10.0.1.2/24");
  Json task = world.get("/tasks/6");
  CHECK(task["NetworksAttachments"][0]["Network"]["Spec"]["Name"] == "used");
  CHECK(task["NetworksAttachments"][0]["Addresses"][0] == "10.0.1.3/24");
}

// Regression: Prometheus took each such port for a target on the task's node.
TEST_CASE("a task's status doesn't list the ports of the routing mesh") {
  CHECK(ClusterWorld().get("/tasks/6")["Status"]["PortStatus"] == Json::object());
}

TEST_CASE("a replicated service counts no completed tasks, which Docker counts for jobs only") {
  ClusterWorld world;
  world.task.status.state = model::TaskState::complete;
  world.put(world.task);
  CHECK(world.get("/services?status=true")[0]["ServiceStatus"]["CompletedTasks"] == 0);
}

TEST_CASE("a running task says that its node has no balancer for its service's port") {
  ClusterWorld world;
  world.put_node('1', model::NodeState::ready, {1});
  world.task.node = id_of_digit<model::NodeId>('1');
  world.put(world.task);
  CHECK(world.get("/tasks")[0]["Status"].value("Err", "").ends_with("has no load balancer"));
}

TEST_CASE("a running task lists the live nodes where a process holds its service's port") {
  ClusterWorld world;
  const auto error = [&] { return world.get("/tasks")[0]["Status"].value("Err", ""); };
  world.put_node('1', model::NodeState::down, {30000});
  CHECK(error() == "");
  world.put_node('2', model::NodeState::ready, {30000});
  CHECK(error() == "port 30000/tcp is in use on node2; no node serves it");
  world.put_node('3', model::NodeState::ready, {30000, model::PortProtocol::udp});
  CHECK(error() == "port 30000/tcp is in use on node2; the other nodes serve it");
  for (const char digit : {'4', '5', '6'}) world.put_node(digit, model::NodeState::ready, {30000});
  CHECK(error().starts_with("port 30000/tcp is in use on node2, node4, node5 and 1 more;"));
  world.task.desired = model::TaskState::shutdown;
  world.put(world.task);
  CHECK(error() == "");
}

}  // namespace
}  // namespace skep::api::test
