// Tests the endpoint feed from the store's rows to a node's tables, through the wire format.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <random>

#include "core/endpoints/table.hpp"
#include "core/store/store.hpp"
#include "daemon/agent/session/assignment_state.hpp"
#include "daemon/manager/dispatch/assignments.hpp"
#include "daemon/transport/node_rpc.pb.h"
#include "daemon/transport/topic_pages.hpp"

namespace skep::manager {
namespace {

using endpoints::TaskEntry;

// Two nodes, an overlay and a service; the session is that of the node `here`.
struct FedNode {
  FedNode() {
    here.status = {.state = model::NodeState::ready, .address = "192.0.2.1"};
    there.status = {.state = model::NodeState::ready, .address = "192.0.2.2"};
    model::ServiceSpec spec{"web"};
    spec.task.networks = {{net.id.str(), {"www"}}};
    apply({store::upsert(model::Cluster{{{1, 1}}}), store::upsert(here), store::upsert(there),
           store::upsert(ingress), store::upsert(net),
           store::SpecRow{{web.id, 1}, std::make_shared<const model::ServiceSpec>(spec)},
           store::upsert(web)});
  }

  void apply(std::vector<store::Change> changes) {
    const store::Applied applied =
        rows.apply(++version, {model::WallTime{1}, std::move(changes), {}});
    feed.follow(applied);
    for (const store::RowChange& change : applied.changes) session.follow(change);
  }
  model::Task task(uint32_t number, const model::Node& node) const {
    return {.id = {{2, number}},
            .service = web.id,
            .service_name = web.name,
            .slot = number,
            .spec_version = 1,
            .node = node.id,
            .status = {.state = model::TaskState::running, .local_address = {0xac1e0000 + number}},
            .addresses = {{net.id, {{0x0a010000 + number}, 16}}}};
  }
  // Returns the number of bytes sent.
  size_t deliver() {
    size_t bytes = 0;
    while (const std::optional<std::string> text = session.next(rows, feed)) {
      rpc::AssignmentsItem item;
      REQUIRE(item.ParseFromString(*text));
      REQUIRE(state.apply(item));
      CHECK(text->size() < 2 * AssignmentFeed::kItemBytes);
      bytes += text->size();
    }
    REQUIRE(state.complete());
    if (const std::optional<agent::NetworkChanges> news = state.take_network_changes(here.id)) {
      for (const endpoints::Change& change : news->changes) tables[change.topic].apply(change);
      std::erase_if(tables, [&](const auto& one) { return !news->followed.contains(one.first); });
    }
    return bytes;
  }
  void check_against_rows() {
    const endpoints::Index fresh(rows);
    for (auto& [topic, table] : tables) REQUIRE(table.apply(fresh.full(topic)).empty());
  }

  model::Node here{{{1, 2}}};
  model::Node there{{{1, 3}}};
  model::Network ingress{{{1, 4}}, {}, {"ingress"}, true, {{0x0a000000}, 24}, {0x0a000001}};
  model::Network net{{{1, 5}}, {}, {"app"}, false, {{0x0a010000}, 16}, {0x0a010001}};
  model::Service web{.id = {{1, 6}}, .name = "web"};
  store::Store rows;
  uint64_t version = 0;
  EndpointFeed feed{rows};
  AssignmentFeed session{here.id};
  agent::AssignmentState state;
  std::map<endpoints::Topic, endpoints::Table> tables;
};

TEST_CASE_METHOD(FedNode, "a node lists all networks but gets endpoints only for its own") {
  apply({store::upsert(task(2, there))});
  deliver();
  CHECK(tables.at(endpoints::kDirectory).all<endpoints::NetworkEntry>().size() == 2);
  CHECK_FALSE(tables.contains(net.id));
  apply({store::upsert(task(3, here))});
  deliver();
  CHECK(tables.at(net.id).tasks_of(web.id).size() == 2);
  apply({store::erase(store::Kind::task, task(3, here).id)});
  deliver();
  CHECK_FALSE(tables.contains(net.id));
}

TEST_CASE_METHOD(FedNode, "a node without an overlay driver may not send into the tunnels") {
  const auto is_listed = [this] {
    apply({store::upsert(there)});
    deliver();
    return tables.at(endpoints::kDirectory).find<endpoints::NodeEntry>(there.id.bits) != nullptr;
  };
  there.description.plugins = {{"Network", "net-bridge"}};
  CHECK_FALSE(is_listed());
  there.description.trouble = "net-vxlan has crashed";  // its tunnels go on
  CHECK(is_listed());
  there.description.trouble.clear();
  there.description.plugins.push_back({"Network", "overlay"});
  CHECK(is_listed());
}

TEST_CASE_METHOD(FedNode, "a node follows the ingress network when it is replaced") {
  deliver();
  apply({store::erase(store::Kind::network, ingress.id)});
  deliver();
  CHECK_FALSE(session.follows(ingress.id));
  CHECK(session.follows(feed.ingress()));
  CHECK(tables.at(endpoints::kDirectory)
            .find<endpoints::NetworkEntry>(feed.ingress().bits)
            ->stands_in());
  check_against_rows();
  ingress.id = {{1, 9}};
  apply({store::upsert(ingress)});
  web.ports = {{.target = 80, .published = 8080}};
  apply({store::upsert(web)});
  deliver();
  CHECK(tables.at(ingress.id).all<endpoints::ServiceEntry>().size() == 1);
  check_against_rows();
}

TEST_CASE_METHOD(FedNode, "encryption reaches every entry, and an old node loses the endpoints") {
  const bool is_old = GENERATE(false, true);
  here.description.feature_level =
      is_old ? model::FeatureLevel::operations : model::FeatureLevel::networks;
  apply({store::upsert(here), store::upsert(task(2, there)), store::upsert(task(3, here))});
  deliver();
  model::Cluster cluster = *rows.cluster();
  cluster.spec.encrypt_networks = true;
  cluster.spec.network_key_generation = 4;
  there.public_key = "a";
  there.inner_address = {0xf1000002};
  apply({store::upsert(cluster), store::upsert(there)});
  deliver();
  check_against_rows();
  const endpoints::Table& directory = tables.at(endpoints::kDirectory);
  CHECK(directory.find<endpoints::NetworkEntry>(net.id.bits)->encrypted);
  CHECK(directory.find<endpoints::NodeEntry>(here.id.bits)->key_generation == 4);
  CHECK(directory.find<endpoints::NodeEntry>(there.id.bits)->public_key == "a");
  CHECK(session.follows(net.id) == !is_old);
  CHECK(session.follows(ingress.id) == !is_old);
  cluster.spec.encrypt_networks = false;
  apply({store::upsert(cluster)});
  deliver();
  CHECK(tables.at(net.id).find<TaskEntry>(task(2, there).id.bits)->node.inner_address ==
        there.inner_address);
}

TEST_CASE_METHOD(FedNode, "peers learn a task's host name with its template expanded") {
  model::ServiceSpec spec = *rows.spec_of(web);
  spec.labels = {{"zone", "a"}};
  spec.task.container.hostname = "{{.Service.Labels.zone}}{{.Task.Slot}}.{{.Node.Hostname}}";
  model::Task named = task(2, here);
  named.spec_version = web.spec_version = 2;
  apply({store::SpecRow{{web.id, 2}, std::make_shared<const model::ServiceSpec>(spec)},
         store::upsert(web), store::upsert(named)});
  here.description.hostname = "rack7";
  apply({store::upsert(here)});
  deliver();
  CHECK(tables.at(net.id).find<TaskEntry>(named.id.bits)->hostname == "a2.rack7");
  check_against_rows();
}

TEST_CASE_METHOD(FedNode,
                 "a backend serves until it is told to stop, and is removed with its node") {
  model::Task backend = task(2, there);
  apply({store::upsert(backend)});
  const auto entry_after = [&](store::Change change) {
    apply({change});
    deliver();
    return tables.at(ingress.id).find<TaskEntry>(backend.id.bits);
  };
  web.ports = {{.target = 80, .published = 8080}};
  CHECK_FALSE(entry_after(store::upsert(web))->serves);
  there.description.plugins = {{"Balancer", "lb-ebpf"}};
  CHECK(entry_after(store::upsert(there))->serves);
  there.manager = {.address = "192.0.2.7:2377"};
  CHECK(entry_after(store::upsert(there))->node.address.str() == "192.0.2.7");
  backend.desired = model::TaskState::shutdown;
  CHECK_FALSE(entry_after(store::upsert(backend))->serves);
  there.status.state = model::NodeState::down;
  CHECK(entry_after(store::upsert(there)) == nullptr);
}

TEST_CASE_METHOD(FedNode, "a task that waits for its silent node serves only as the last backend") {
  model::Task near = task(2, here);
  const model::Task far = task(3, there);
  const auto far_serves_after = [&](store::Change change) {
    apply({change});
    deliver();
    check_against_rows();
    const TaskEntry* entry = tables.at(net.id).find<TaskEntry>(far.id.bits);
    return entry != nullptr && entry->serves;
  };
  apply({store::upsert(near)});
  CHECK(far_serves_after(store::upsert(far)));
  there.status.state = model::NodeState::down;
  CHECK_FALSE(far_serves_after(store::upsert(there)));
  near.status.state = model::TaskState::starting;
  CHECK(far_serves_after(store::upsert(near)));
  near.status.state = model::TaskState::running;
  CHECK_FALSE(far_serves_after(store::upsert(near)));
  there.status.state = model::NodeState::ready;
  CHECK(far_serves_after(store::upsert(there)));
}

TEST_CASE_METHOD(FedNode, "a large network is paged, and a diff costs only its own size") {
  web.name = std::string(2'000, 'w');
  std::vector<store::Change> tasks = {store::upsert(task(2, here))};
  for (uint32_t number = 3; number < 1'500; ++number)
    tasks.push_back(store::upsert(task(number, there)));
  apply(std::move(tasks));
  CHECK(deliver() > 2 * AssignmentFeed::kItemBytes);
  CHECK(state.take_tasks_changed());
  apply({store::erase(store::Kind::task, task(3, there).id)});
  CHECK(deliver() < 100);
  CHECK_FALSE(state.take_tasks_changed());
  check_against_rows();
}

TEST_CASE_METHOD(FedNode, "a node that falls far behind gets the full state") {
  apply({store::upsert(task(2, here))});
  deliver();
  for (size_t change = 0; change <= EndpointFeed::kHistoryMax; ++change) {
    apply({store::upsert(task(2, change % 2 ? there : here)), store::upsert(task(3, here))});
  }
  CHECK(deliver() < 1'000);
  check_against_rows();
}

TEST_CASE_METHOD(FedNode, "a node's tables match the rows after any changes") {
  std::mt19937 random(GENERATE(1, 2, 3));
  for (int step = 0; step < 1'000; ++step) {
    model::Task one = task(2 + random() % 4, random() % 2 ? here : there);
    if (random() % 3 == 0) one.status.state = model::TaskState::failed;
    web.ports.assign(random() % 2, {.target = 80, .published = 8080});
    there.status.state = random() % 2 ? model::NodeState::ready : model::NodeState::down;
    const store::Change changes[] = {store::upsert(one), store::upsert(web), store::upsert(there),
                                     store::erase(store::Kind::task, one.id)};
    apply({changes[random() % (rows.task(one.id) ? 4 : 3)]});
    if (random() % 4 != 0) continue;
    deliver();
    check_against_rows();
  }
}

TEST_CASE_METHOD(FedNode, "a gap in a topic and a page that can't be read are refused") {
  rpc::AssignmentsItem item;
  item.set_full(true);
  item.add_topic_pages(transport::encode_pages({net.id}, 7).front());
  CHECK(state.apply(item).error().kind == ErrorKind::conflict);
  item.set_topic_pages(0, "\xff");
  CHECK(state.apply(item).error().kind == ErrorKind::invalid);
}

}  // namespace
}  // namespace skep::manager
