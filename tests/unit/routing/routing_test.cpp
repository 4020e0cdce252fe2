// Tests that ports and names follow the tasks that run, whatever the newest spec says.
//
// The real planner makes the rows. After each step the feed's differences cross the wire format
// into a node's tables, which must equal those built from nothing.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/endpoints/index.hpp"
#include "core/rules/allowed_clients.hpp"
#include "daemon/agent/networks/cluster/translate.hpp"
#include "daemon/dns/name_table.hpp"
#include "daemon/transport/endpoints.pb.h"
#include "daemon/transport/topic_pages.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::test {
namespace {

using model::PortProtocol;
using model::TaskState;
using Texts = std::multiset<std::string>;

// `web` has one replica on the network `app`, and publishes 8080:80.
struct RoutedService {
  RoutedService() {
    spec.endpoint->ports = {{.target = 80, .published = 8080}};
    spec.update = spec.rollback = model::UpdateConfig{.order = model::UpdateOrder::start_first};
    spec.task.networks[0].aliases = {"www"};
    web = world.add_service(spec).value();
    old = newest();
  }

  bool health_checked = false, unhealthy = false;  // for report()

  model::TaskId newest() const {
    model::TaskId id;
    for (const auto& task : world.tasks(web)) id = std::max(id, task->id);
    return id;
  }
  void report(model::TaskId id, TaskState state, bool holds = true) {
    model::TaskStatus status{.state = state,
                             .local_address = {0xac1e0000 + uint32_t(id == old ? 2 : 3)},
                             .reserves_addresses = holds};
    status.health_checked = health_checked;
    if (unhealthy) status.conditions.set({model::ConditionKind::unhealthy});
    world.report_status(model::Task(*world.store().task(id)), status);
    follow();
  }
  // Starts an update with a new image; `edit` changes the rest. The old task runs.
  template <class Edit>
  model::TaskId update_image(Edit edit) {
    report(old, TaskState::running);
    spec.task.container.image += "1";
    edit();
    update();
    return newest();
  }
  void update() {
    REQUIRE(world.update(web, spec));
    follow();
  }

  static std::string page_of(const endpoints::Change& change) {
    std::string page =
        transport::encode_page_fields(change.topic, change.full ? 0 : 1, /*more=*/false);
    for (const endpoints::Entry& entry : change.upsert) page += transport::encode_entry(entry);
    for (const model::IdBits key : change.remove) page += transport::encode_removal(key);
    return page;
  }
  void follow() {
    std::vector<store::RowChange> changes;
    note_changes(services, changes, world.store());
    note_changes(tasks, changes, world.store());
    for (const endpoints::Change& change : index.follow(changes)) {
      endpoints::Table& table = tables[change.topic];
      const auto page = transport::decode_page(page_of(change)).value();
      dns::ZoneChange zone = agent::zone_change(table, table.apply(page.change));
      zone.zone = change.topic.str();
      names.apply(zone);
    }
    const endpoints::Snapshot fresh(world.store());
    for (auto& [topic, table] : tables) REQUIRE(table.apply(fresh.full(topic)).empty());
  }
  template <class Id, class T>
  static void note_changes(std::map<Id, store::Row<T>>& known,
                           std::vector<store::RowChange>& changes, const store::View& view) {
    using Replaced = store::Replaced<T>;
    auto before = std::exchange(known, {});
    view.each<T>([&](const auto& row) { known[row->id] = row; });
    for (const auto& [id, row] : known) {
      if (before[id] != row) changes.emplace_back(Replaced{before[id], row});
    }
    for (const auto& [id, row] : before) {
      if (!known.contains(id)) changes.emplace_back(Replaced{row, nullptr});
    }
  }

  // Where new connections go, as "8080/tcp old:80".
  Texts routes() {
    const endpoints::Table& table = tables[index.ingress()];
    const auto* entry = table.find<endpoints::ServiceEntry>(web.bits);
    const auto balanced = entry ? agent::balanced_service(*entry, table, {}) : std::nullopt;
    Texts found;
    if (!balanced) return found;
    for (const auto& port : balanced->ports) {
      for (const auto& backend : balanced->backends) {
        int64_t target = port.target;
        for (const auto& own : backend.targets) {
          if (own.published == port.published && own.protocol == port.protocol) target = own.target;
        }
        if (backend.draining || target == 0) continue;
        found.insert(std::to_string(port.published) + "/" + port.protocol +
                     (backend.task == old.str() ? " old:" : " new:") + std::to_string(target));
      }
    }
    return found;
  }
  // What a client on both networks gets, as "old", "new", or "app" and "other" for virtual IPs.
  Texts lookup(const std::string& name) {
    Texts found;
    for (const model::Ipv4 address : names.addresses(client, name)) {
      for (const model::NetworkAddress& vip : world.store().service(web)->virtual_ips) {
        if (vip.address.address == address) found.insert(vip.network == app ? "app" : "other");
      }
      for (const auto& task : world.tasks(web)) {
        for (const model::NetworkAddress& one : task->addresses) {
          if (one.address.address == address) found.insert(task->id == old ? "old" : "new");
        }
      }
    }
    return found;
  }

  World world{1};
  const model::NetworkId app = world.add_network("app").value();
  const model::NetworkId other = world.add_network("other").value();
  const dns::Client client{.zones = {other.str(), app.str()}};
  model::ServiceSpec spec = World::attached("web", 1, {"app"});
  model::ServiceId web;
  model::TaskId old;
  endpoints::Index index{world.store()};
  std::map<model::ServiceId, store::Row<model::Service>> services;
  std::map<model::TaskId, store::Row<model::Task>> tasks;
  std::map<endpoints::Topic, endpoints::Table> tables;
  dns::NameTable names;
};

TEST_CASE_METHOD(RoutedService, "an old task keeps its target when image and target change") {
  const model::TaskId next = update_image([&] { spec.endpoint->ports[0].target = 81; });
  report(next, TaskState::starting);
  CHECK(routes() == Texts{"8080/tcp old:80"});
  SECTION("the update completes") {
    report(next, TaskState::running);
    CHECK(routes() == Texts{"8080/tcp new:81"});
  }
  SECTION("it pauses, and is rolled back") {
    report(next, TaskState::failed);
    CHECK(routes() == Texts{"8080/tcp old:80"});
    REQUIRE(world.roll_back(web));
    follow();
    CHECK(routes() == Texts{"8080/tcp old:80"});
  }
}

TEST_CASE_METHOD(RoutedService,
                 "a change of ports alone holds for the task through later updates") {
  report(old, TaskState::running);
  spec.endpoint->ports[0].target = 81;
  update();
  CHECK(routes() == Texts{"8080/tcp old:81"});
  for (const uint16_t target : {82, 83}) {
    update_image([&] { spec.endpoint->ports[0].target = target; });
    CHECK(routes() == Texts{"8080/tcp old:81"});
  }
}

TEST_CASE_METHOD(RoutedService, "a port that an update removes is served until the old tasks end") {
  const bool to_udp = GENERATE(false, true);
  const model::TaskId next = update_image([&] {
    spec.endpoint->ports[0].protocol = PortProtocol::udp;
    if (!to_udp) spec.endpoint->ports.clear();
  });
  CHECK(routes().contains("8080/tcp old:80"));
  SECTION("the update completes") {
    report(next, TaskState::running);
    CHECK(routes() == (to_udp ? Texts{"8080/udp new:80"} : Texts()));
    report(old, TaskState::shutdown, /*holds=*/false);
    CHECK(tables[index.ingress()].empty() == !to_udp);
  }
  SECTION("another service takes the port") {
    model::ServiceSpec rival = World::attached("rival", 0, {});
    rival.endpoint->ports = {{.target = 1, .published = 8080}};
    REQUIRE(world.add_service(rival));
    follow();
    CHECK_FALSE(routes().contains("8080/tcp old:80"));
  }
}

TEST_CASE_METHOD(RoutedService,
                 "the relay admits the listed IPv6 clients, and ::1 with 127.0.0.1") {
  const auto relayed = [&] {
    update();
    const ports::WantedPorts wanted = agent::wanted_ports(tables[index.ingress()]);
    const std::vector<std::string>& clients = wanted.at(model::Port{8080}).ipv6_clients;
    return Texts(clients.begin(), clients.end());
  };
  CHECK(relayed() == Texts{"::/0"});
  spec.labels["skep.publish.allow"] = "10.0.0.0/8";
  CHECK(relayed().empty());
  spec.labels["skep.publish.allow"] = "127.0.0.1,2001:db8::/32";
  CHECK(relayed() == Texts{"2001:db8::/32", "::1/128"});
}

TEST_CASE_METHOD(RoutedService, "a list of clients reaches the balancer, and replaces no task") {
  const auto allowed_by = [&](const char* list) {
    spec.labels["skep.publish.allow"] = list;
    update();
    const endpoints::Table& table = tables[index.ingress()];
    const auto* entry = table.find<endpoints::ServiceEntry>(web.bits);
    const std::vector<std::string> allow = agent::balanced_service(*entry, table, {}).value().allow;
    return Texts(allow.begin(), allow.end());
  };
  report(old, TaskState::running);
  CHECK(allowed_by("192.0.2.7, 10.0.0.0/8,2001:db8::/32") ==
        Texts{"10.0.0.0/8", "192.0.2.7/32", "127.0.0.6/32"});
  CHECK(allowed_by("10.0.0.0/8") == Texts{"10.0.0.0/8"});
  CHECK(allowed_by("::1") == Texts{"127.0.0.6/32"});
  CHECK(routes() == Texts{"8080/tcp old:80"});
  CHECK(newest() == old);
}

TEST_CASE_METHOD(RoutedService, "the tasks of a host-mode port carry its list of clients") {
  spec.endpoint->ports[0].mode = model::PublishMode::host;
  spec.labels["skep.publish.allow"] = "192.0.2.0/24";
  update();
  const store::Row<model::ServiceSpec> stored = world.store().spec_of(*world.store().service(web));
  CHECK(stored->task.allowed_clients == std::vector<std::string>(1, "192.0.2.0/24"));
}

TEST_CASE("a wrong list of clients is refused with what to write instead") {
  const auto refusal = [](const char* list, const char* network = "bridge") {
    model::Labels labels;
    labels["skep.publish.allow"] = list;
    model::TaskSpec task;
    task.networks.emplace_back().target = network;
    return test::message_of(model::validate_allowed_clients(labels, task));
  };
  CHECK(refusal("0.0.0.0/0").empty());
  CHECK(refusal("10.1.2.3/8") ==
        "Labels: label 'skep.publish.allow' has '10.1.2.3/8'; write 10.0.0.0/8 for the range, or "
        "10.1.2.3 for one client");
  for (const char* list : {"", "10.0.0.0/8,", "10.0.0.0/33", "010.0.0.1", "::g", "lan"})
    CHECK(refusal(list).ends_with("such as 192.0.2.0/24, with commas"));
  for (const char* list : {"2001:db8::5/32", "::/129"})
    CHECK(refusal(list).ends_with("such as 2001:db8::/32, or the address alone"));
  CHECK(refusal("10.0.0.0/8", "host").ends_with("use the node's firewall"));
}

TEST_CASE("a port that a process holds is closed here, and still served for other nodes") {
  const endpoints::ServiceEntry service{.id = {{1, 1}},
                                        .ports = {{.target = 90, .published = 9090}}};
  const endpoints::Table table;
  std::set<model::Port> in_use;
  in_use.insert(service.ports[0].on_node());
  const drivers::LbService balanced = agent::balanced_service(service, table, in_use).value();
  CHECK(balanced.ports.empty());
  CHECK(balanced.closed_ports.at(0).target == 90);
}

TEST_CASE("a port that an update adds leads to the new tasks, once there is one") {
  endpoints::ServiceEntry service{.id = {{1, 1}}, .ports = {{.target = 90, .published = 9090}}};
  endpoints::TaskEntry old{.id = {{2, 1}}, .service = service.id, .serves = true};
  endpoints::TaskEntry next{.id = {{2, 2}}, .service = service.id, .serves = GENERATE(false, true)};
  old.own_ports.emplace();
  endpoints::Table table;
  table.apply({.upsert = {service, old, next}});
  const auto backends = agent::balanced_service(service, table, {}).value().backends;
  using Ports = std::vector<drivers::LbTarget>;
  CHECK(backends.at(0).targets == (next.serves ? Ports{{"tcp", 9090, 0}} : Ports()));
  CHECK(backends.at(1).targets.empty());
}

TEST_CASE_METHOD(RoutedService, "an alias that an update removes lasts as long as the old tasks") {
  const model::TaskId next = update_image([&] { spec.task.networks[0].aliases = {"site"}; });
  CHECK(lookup("www") == Texts{"app"});
  CHECK(lookup("tasks.www") == Texts{"old"});
  report(next, TaskState::running);
  CHECK(lookup("site") == Texts{"app"});
  CHECK_FALSE(names.knows(client, "www"));
}

TEST_CASE_METHOD(RoutedService, "a name stays on the old network until a task serves on the new") {
  const bool has_vip = GENERATE(true, false);
  if (!has_vip) spec.endpoint = {model::EndpointMode::dnsrr};
  update();
  const model::TaskId next = update_image([&] { spec.task.networks = {{"other"}}; });
  report(next, TaskState::starting);
  CHECK(lookup("web") == Texts{has_vip ? "app" : "old"});
  report(next, TaskState::running);
  CHECK(lookup("web") == Texts{has_vip ? "other" : "new"});
}

TEST_CASE_METHOD(RoutedService, "a starting task has ports and names while no other serves") {
  report(old, TaskState::ready);
  CHECK(routes().empty());
  CHECK(lookup("tasks.web").empty());
  CHECK(names.knows(client, "tasks.web"));
  report(old, TaskState::starting);
  CHECK(routes() == Texts{"8080/tcp old:80"});
  CHECK(lookup("tasks.web") == Texts{"old"});
  report(update_image([] {}), TaskState::starting);
  CHECK(routes() == Texts{"8080/tcp old:80"});
  CHECK(lookup("tasks.web") == Texts{"old"});
}

// Members of a cluster such as Galera become healthy only after they have found each other.
TEST_CASE_METHOD(RoutedService,
                 "a task with a health check serves only while healthy, but has its name") {
  health_checked = unhealthy = true;
  const model::TaskId next = update_image([&] { spec.task.container.hostname = "pg-one"; });
  unhealthy = false;
  report(next, TaskState::starting);
  CHECK(routes().empty());
  CHECK(lookup("tasks.web").empty());
  CHECK(lookup("pg-one") == Texts{"new"});
  report(next, TaskState::running);
  CHECK(routes() == Texts{"8080/tcp new:80"});
}

TEST_CASE_METHOD(RoutedService, "a task's host name resolves, but doesn't join a virtual IP") {
  report(update_image([&] { spec.task.container.hostname = "pg-one"; }), TaskState::starting);
  CHECK(lookup("pg-one") == Texts{"new"});
  report(update_image([&] { spec.task.container.hostname = "web"; }), TaskState::running);
  CHECK(lookup("web") == Texts{"app"});
}

TEST_CASE_METHOD(RoutedService,
                 "a service's name comes before a host name that only looks different") {
  report(update_image([&] { spec.task.container.hostname = "WEB"; }), TaskState::running);
  CHECK(lookup("web") == Texts{"app"});
}

TEST_CASE_METHOD(RoutedService, "a task that has ended keeps its flows until its node lets go") {
  spec.task.networks.clear();
  const model::TaskId next = update_image([] {});
  report(next, TaskState::running);
  report(old, TaskState::shutdown, /*holds=*/false);
  const bool scaled = GENERATE(false, true);
  if (scaled) REQUIRE(world.scale(web, 0));
  const endpoints::Table& table = tables[index.ingress()];
  report(next, TaskState::complete);
  REQUIRE(table.find<endpoints::TaskEntry>(next.bits));
  CHECK(routes().empty());
  SECTION("it reports that") {
    report(next, TaskState::complete, /*holds=*/false);
  }
  SECTION("it is lost") {
    world.lose(0);
  }
  CHECK(endpoints::Snapshot(world.store()).full(index.ingress()).upsert.size() ==
        1);  // the service
  CHECK(!world.store().task(next) == scaled);
}

}  // namespace
}  // namespace skep::test
