// An agent with fake network drivers, for the tests of networks and ports.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <catch2/catch.hpp>

#include "tests/unit/agent/fake_data_plane.hpp"
#include "tests/unit/skip.hpp"

namespace skep::agent::test {

inline model::Ipv4 ip(std::string_view text) {
  return model::Ipv4::parse(text).value();
}

// This node runs `task` of the service web; `remote` is another task of web, on another node.
struct NetworkedNode {
  NetworkedNode() {
    skep::testing::need_root();
    world.network_drivers.overlay = &overlay;
    world.network_drivers.resolver = &resolver;
    world.network_drivers.reservations = &reservations;
    world.network_drivers.balancer = [this] { return chosen; };
    world.network_drivers.balancers = {{"first", &balancer}, {"second", &second}};
    task.task.addresses = {{net, {ip("10.0.1.3"), 24}}};
  }

  // Simulates the start of a session.
  void connect() {
    const endpoints::NetworkEntry ports{{.id = ingress, .spec = {"ingress"}, .ingress = true},
                                        4790};
    tell({endpoints::kDirectory, true, {self, remote.node, mine, ports}});
    tell({ingress, true, published});
    tell({net, true, {service, remote}});
    world.assign({task});
  }
  void start() {
    world.start_agent();
    connect();
    REQUIRE(world.is(task, model::TaskState::running));
  }
  void tell(endpoints::Change change) { world.agent->take({self.id, {net, ingress}, {change}}); }
  void publish(uint16_t port) {
    published = {
        endpoints::ServiceEntry{.id = service.id, .ports = {{.target = 80, .published = port}}}};
  }
  auto& peers() { return overlay.peers[net.str()]; }
  auto& backends() { return balancer.scopes[net.str()].entries[service.id.str()].backends; }

  FakeOverlay overlay;
  FakeOverlay other;  // unused, unless a test gives it a name
  FakeBalancer balancer;
  FakeBalancer second;
  FakeBalancer* chosen = &balancer;
  FakeResolver resolver;
  FakeReservations reservations;
  World world;
  const model::NetworkId net{{20, 20}};
  const model::NetworkId ingress{{21, 21}};
  endpoints::NetworkEntry mine{{.id = net, .spec = {"app"}}, 4789};
  AssignedTask task = World::task(1);
  const endpoints::NodeEntry self{task.task.node, ip("192.0.2.1")};
  endpoints::ServiceEntry service{task.task.service, {"web", "www"}, "", ip("10.0.1.2")};
  endpoints::TaskEntry remote{{{2, 2}},       service.id, "web.2", {{{8, 8}}, ip("192.0.2.2")},
                              ip("10.0.1.4"), true};
  std::vector<endpoints::Entry> published;
};

}  // namespace skep::agent::test
