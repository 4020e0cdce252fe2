// What lb-ipvs refuses, whom it admits, and the aliases that it gives to backends on other nodes.
// SPDX-License-Identifier: Apache-2.0
#include "plugins/lb-ipvs/entries.hpp"

#include <netinet/in.h>

#include <catch2/catch.hpp>

namespace skep::lb_ipvs {
namespace {

Translator ingress() {
  return Translator({.ingress = true, .scheduler = "rr", .node_address = "192.0.2.1"});
}

sdk::LbService with_remote_backends(size_t count) {
  sdk::LbService service = {.service = "web", .ports = {{"tcp", 8080, 80}}};
  while (service.backends.size() < count) {
    service.backends.push_back({.task = std::to_string(service.backends.size()),
                                .address = "172.30.0.2",
                                .node_address = "192.0.2.2"});
  }
  return service;
}

TEST_CASE("a service that IPVS can't serve is refused with the reason") {
  sdk::LbService service = with_remote_backends(1);
  const auto refuses = [&](const std::string& what) {
    CHECK_THROWS_WITH(ingress().entries_of(service), "lb-ipvs doesn't support " + what);
    service = with_remote_backends(1);
  };
  service.backends[0].address = "fd00::1";
  refuses("the address fd00::1");
  service.allow = {"fd00::/8"};
  refuses("the network fd00::/8");
}

TEST_CASE("a backend keeps its real server when the port's target changes for the others") {
  sdk::LbService service = with_remote_backends(1);
  if (GENERATE(false, true)) service.backends[0].node_address = "192.0.2.1";
  Translator translator = ingress();
  const Entries before = translator.entries_of(service);
  const RealServer old = *before.servers_by_task.at("0").begin();

  service.ports = {{"tcp", 8080, 81}, {"udp", 8080, 53}};
  service.backends[0].targets = {{"tcp", 8080, 80}, {"udp", 8080, 0}};
  service.backends.push_back({.task = "new", .address = "172.30.0.3"});
  const Entries after = translator.entries_of(service);
  REQUIRE(after.table.size() == 2);
  for (const auto& [frontend, virtual_service] : after.table) {
    std::map<uint16_t, uint32_t> by_port;
    for (const auto& [server, weight] : virtual_service.weights) by_port[server.port] += weight;
    if (frontend.protocol == IPPROTO_TCP) {
      CHECK(by_port == std::map<uint16_t, uint32_t>{{80, 1}, {81, 1}});
      CHECK(virtual_service.weights.contains(old));
    } else {
      CHECK(by_port == std::map<uint16_t, uint32_t>{{53, 1}});
    }
  }
  CHECK(std::ranges::includes(after.backends, before.backends, std::less<Element>()));
}

TEST_CASE("allowed networks may overlap, and containers count as their node") {
  sdk::LbService service = with_remote_backends(1);
  service.allow = {"10.0.0.0/8", "10.1.2.3/16"};
  Elements wanted = {{"tcp_ports", "8080"},
                     {"restricted", "6 . 8080"},
                     {"allowed", "6 . 8080 . 10.0.0.0 . 10.255.255.255"},
                     {"allowed", "6 . 8080 . 10.1.0.0 . 10.1.255.255"}};
  if (GENERATE(false, true)) {
    service.allow.push_back("0.0.0.0/0");
    wanted.insert({"allowed", "6 . 8080 . 0.0.0.0 . 255.255.255.255"});
  } else {
    wanted.insert({"closed_to_containers", "6 . 8080"});
  }
  CHECK((ingress().entries_of(service).frontends == wanted));
}

TEST_CASE("other nodes reach only the targets of local backends, and no port with an address") {
  sdk::LbService service = with_remote_backends(1);
  service.backends.push_back({.task = "near", .address = "172.30.0.3"});
  service.ports.push_back({"tcp", 9090, 90, "127.0.0.1"});
  service.closed_ports.push_back({"udp", 53, 5353});
  const Elements wanted = {{"served", "172.30.0.3 . 6 . 80"}, {"served", "172.30.0.3 . 17 . 5353"}};
  CHECK((ingress().entries_of(service).locals == wanted));
}

TEST_CASE("a local backend's overlays are listed, so that their clients get an alias") {
  sdk::LbService service = with_remote_backends(1);
  service.backends.push_back({.task = "near", .address = "172.30.0.3"});
  TaskNetworks networks;
  networks["0"].insert("10.0.2.5/24");
  networks["near"].insert("10.0.1.5/24");
  const Elements wanted = {{"served", "172.30.0.3 . 6 . 80"},
                           {"shadowed", "172.30.0.3 . 10.0.1.0 . 10.0.1.255"}};
  CHECK((ingress().entries_of(service, networks).locals == wanted));
}

TEST_CASE("backends whose hashes collide get different aliases, and keep them") {
  // This many 24-bit hashes have about seven collisions.
  const sdk::LbService service = with_remote_backends(15'000);
  Translator translator = ingress();
  const Entries entries = translator.entries_of(service);
  CHECK(entries.table.begin()->second.weights.size() == service.backends.size());

  sdk::LbService reversed = service;
  std::reverse(reversed.backends.begin(), reversed.backends.end());
  CHECK((translator.entries_of(reversed).servers_by_task == entries.servers_by_task));
  // Without the earlier aliases the order decides, which shows that there were collisions.
  translator.free_aliases(entries, {});
  CHECK((translator.entries_of(reversed).servers_by_task != entries.servers_by_task));
}

}  // namespace
}  // namespace skep::lb_ipvs
