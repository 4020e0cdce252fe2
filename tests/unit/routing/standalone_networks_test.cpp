// Tests the rules for standalone containers' networks: addresses on overlays, subnets, interfaces,
// ports.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/endpoints/index.hpp"
#include "core/rules/network_attachments.hpp"
#include "core/rules/networks.hpp"
#include "daemon/agent/networks/cluster/host_ports.hpp"
#include "daemon/agent/networks/container/user_networks.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::test {
namespace {

// Two nodes, and the attachable network `open` with the addresses 10.9.0.2 to 10.9.0.6.
struct OverlayEndpointWorld : World {
  OverlayEndpointWorld() : World(2) {
    open = add_network({.name = "open", .attachable = true, .subnet = cidr("10.9.0.0/29")}).value();
  }
  model::OverlayEndpoint overlay_endpoint(const std::string& name,
                                          std::string_view asked = "") const {
    return {name, open, {name}, model::Ipv4::parse(asked).value_or(model::Ipv4())};
  }
  Status set(size_t index, const std::vector<model::OverlayEndpoint>& overlay_endpoints) {
    return ask(requests::set_overlay_endpoints, node(index), overlay_endpoints, ids());
  }
  std::string addresses(size_t index) const {
    std::string text;
    for (const model::OverlayEndpoint& one : store().node(node(index))->overlay_endpoints)
      text += one.container + "=" + (one.address ? one.address.str() : "none") + " ";
    return text;
  }

  model::NetworkId open;
};

TEST_CASE(
    "a standalone container keeps its overlay address while it is listed, also under a new "
    "leader") {
  OverlayEndpointWorld world;
  REQUIRE(world.set(0, {world.overlay_endpoint("a"), world.overlay_endpoint("b", "10.9.0.6")}));
  CHECK(world.addresses(0) == "a=10.9.0.2/29 b=10.9.0.6/29 ");
  world.forget_and_replan();
  REQUIRE(world.set(
      1, {world.overlay_endpoint("c", "10.9.0.2"), world.overlay_endpoint("d", "10.9.0.1")}));
  CHECK(world.addresses(1) == "c=none d=none ");
  // The same request must write nothing: a node hears of each change of its row, and would ask
  // again without end.
  const uint64_t entries = world.entries();
  REQUIRE(world.set(
      1, {world.overlay_endpoint("c", "10.9.0.2"), world.overlay_endpoint("d", "10.9.0.1")}));
  CHECK(world.entries() == entries);
  REQUIRE(world.set(0, {world.overlay_endpoint("a")}));
  CHECK(world.addresses(0) == "a=10.9.0.2/29 ");
  CHECK(outcome(world.remove(world.open)).starts_with("409 network open is in use by a container"));
}

// Regression: `docker restart` with --ip failed every second time.
TEST_CASE("a container that asks while an address is held back gets it, before a waiting task") {
  OverlayEndpointWorld world;
  REQUIRE(world.set(0, {world.overlay_endpoint("a", "10.9.0.6")}));
  world.create(world.attached("filler", GENERATE(3U, 4U), {"open"}));  // the fourth has to wait
  REQUIRE(world.set(0, {}));
  const size_t node = GENERATE(0U, 1U);
  const std::string asked = GENERATE("10.9.0.6", "");
  REQUIRE(world.set(node, {world.overlay_endpoint("a", asked)}));
  world.pass(std::chrono::milliseconds(200));
  CHECK(world.addresses(node) == "a=10.9.0.6/29 ");
}

TEST_CASE("a container doesn't draw the address that a later one in the list has chosen") {
  OverlayEndpointWorld world;
  REQUIRE(world.set(0, {world.overlay_endpoint("a"), world.overlay_endpoint("b", "10.9.0.2")}));
  CHECK(world.addresses(0) == "a=10.9.0.3/29 b=10.9.0.2/29 ");
}

// In Docker such an address can stay taken for good.
TEST_CASE("a node that is down loses its containers' addresses, and can ask for them again") {
  OverlayEndpointWorld world;
  REQUIRE(world.set(0, {world.overlay_endpoint("a")}));
  world.lose(0);
  CHECK(world.addresses(0).empty());
  CHECK_FALSE(world.set(0, {world.overlay_endpoint("a")}).has_value());
  world.pass(std::chrono::seconds(1));
  world.regain(0);
  REQUIRE(world.set(0, {world.overlay_endpoint("a", "10.9.0.2")}));
  CHECK(world.addresses(0) == "a=10.9.0.2/29 ");
}

TEST_CASE(
    "a node can't choose an endpoint's id or address, enter a closed network, or list too much") {
  OverlayEndpointWorld world;
  model::OverlayEndpoint forged = world.overlay_endpoint("a");
  forged.id = {world.open.bits};
  forged.address = cidr("10.9.0.1/8");
  model::OverlayEndpoint intruder = world.overlay_endpoint("b");
  intruder.network = world.add_network("closed").value();
  REQUIRE(world.set(0, {forged, intruder, forged}));
  CHECK(world.addresses(0) == "a=10.9.0.2/29 ");
  CHECK(world.store().node(world.node(0))->overlay_endpoints.at(0).id != forged.id);
  CHECK_FALSE(world.set(0, std::vector(model::kOverlayEndpointsMax + 1, forged)).has_value());
  for (const std::string& name : {std::string(), std::string("a\nb"), std::string(2000, 'a')}) {
    forged.names = {name};
    CHECK(outcome(world.set(0, {forged})).starts_with("400"));
  }
}

TEST_CASE("the feed lists a standalone container until its node gives it up") {
  OverlayEndpointWorld world;
  world.edit(world.node(0), [](model::Node& node) { node.status.address = "192.0.2.1"; });
  endpoints::Index index(world.store());
  for (const size_t count : {size_t{1}, size_t{0}}) {
    const store::Row<model::Node> before = world.store().node(world.node(0));
    REQUIRE(world.set(0, std::vector(count, world.overlay_endpoint("a"))));
    std::vector<store::RowChange> changes;
    changes.emplace_back(store::Replaced<model::Node>{before, world.store().node(world.node(0))});
    const endpoints::Change change = index.follow(changes).back();
    CHECK(change.topic == world.open);
    CHECK(change.upsert.size() == count);
    CHECK(change.remove.size() == 1 - count);
    CHECK(endpoints::Snapshot(world.store()).full(world.open).upsert.size() == count);
  }
}

TEST_CASE(
    "a bridge's subnet avoids networks and routes, but a chosen one may lie in a wider route") {
  agent::SubnetsInUse used;
  used.networks = {cidr("172.20.0.0/20")};
  used.routes = {cidr("172.20.16.0/24"), cidr("10.0.0.0/8")};
  const auto choose = [&](std::string_view asked) {
    const Result<model::Cidr> subnet =
        agent::choose_bridge_subnet(cidr(asked), used, model::default_bridge_pools());
    return subnet ? subnet->str() : outcome(subnet).substr(0, 3);
  };
  CHECK(choose("") == "172.20.32.0/20");
  CHECK(choose("10.5.0.0/16") == "10.5.0.0/16");
  CHECK(choose("172.20.1.0/24") == "403");
  CHECK(choose("172.20.16.0/23") == "403");
  used.routes.push_back(cidr("172.16.0.0/12"));
  CHECK(choose("") == "192.168.128.0/20");
  used.routes.push_back(cidr("192.168.0.0/16"));
  CHECK_FALSE(
      agent::choose_bridge_subnet(model::Cidr(), used, model::default_bridge_pools()).has_value());
}

TEST_CASE(
    "a standalone container's interfaces keep their names while its other networks come and go") {
  model::TaskSpec spec;
  const auto name_on = [&](const char* target) {
    return model::standalone_interface(spec, target).name;
  };
  REQUIRE(model::add_standalone_network(spec.networks, {"a"}));
  CHECK(name_on("bridge") + name_on("a") == "eth0eth1");
  CHECK(model::remove_standalone_network(spec.networks, "bridge"));
  REQUIRE(model::add_standalone_network(spec.networks, {"b"}));
  CHECK(name_on("bridge") + name_on("a") + name_on("b") == "gw0eth1eth0");
  CHECK_FALSE(model::add_standalone_network(spec.networks, {"host"}).has_value());
  CHECK_FALSE(model::add_standalone_network(spec.networks, {"bridge", {"alias"}}).has_value());
  CHECK_FALSE(model::remove_standalone_network(spec.networks, "bridge"));
  for (const char* target : {"a", "b"})
    CHECK(model::remove_standalone_network(spec.networks, target));
  CHECK(model::joins(spec, model::kNoNetwork));
}

TEST_CASE("a port at one address doesn't open on all while its predecessor drains") {
  agent::HostPorts ports;
  model::PortConfig port{.target = 80, .published = 8080};
  const agent::SandboxId old{{0, 1}};
  ports.restore(old, {2}, {port});
  ports.close(old);
  port.address = {0x7f000001};
  ports.restore(agent::SandboxId{{0, 2}}, {3}, {port});
  CHECK(ports.services({1}, {}).at(0).ports.at(0).address == "127.0.0.1");
}

TEST_CASE("a host-mode port has the allowed clients of the task that holds it now") {
  agent::HostPorts ports;
  const model::PortConfig port{.target = 80, .published = 8080};
  const agent::SandboxId old{{0, 1}}, next{{0, 2}};
  ports.restore(old, {2}, {port});
  ports.close(old);
  ports.restore(next, {3}, {port});
  model::TaskSpec spec;
  spec.allowed_clients = {"192.0.2.0/24"};
  spec.confined = true;
  ports.allow(next, spec);
  CHECK(ports.services({1}, {}).at(0).heeds_firewall);
  CHECK(ports.services({1}, {}).at(0).allow == std::vector<std::string>(1, "192.0.2.0/24"));
}

}  // namespace
}  // namespace skep::test
