// Tests the endpoint feed from the store's rows to a node's tables, through the wire format.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <random>

#include "core/endpoints/table.hpp"
#include "core/store/store.hpp"
#include "daemon/agent/session/assignment_state.hpp"
#include "daemon/manager/dispatch/pacer.hpp"
#include "daemon/transport/node_rpc.pb.h"
#include "daemon/transport/topic_pages.hpp"
#include "tests/unit/runner.hpp"

namespace skep::manager {
namespace {

using endpoints::TaskEntry;

// Two nodes, an overlay and a service; the session is that of the node `here`.
struct FedNode {
  FedNode() {
    reopen();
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
    pacer->follow(applied.changes);
    follower->follow(applied.changes);
  }
  std::unique_ptr<Pacer> new_pacer() const {
    return std::make_unique<Pacer>(rows, [] {});
  }
  void reopen() {
    TopicDigests digests;
    for (const auto& [topic, table] : tables) digests[topic] = held.digest(topic);
    state = agent::AssignmentState(held);
    stream = pacer->open(here.id, digests, [] {});
  }
  // Adds one task on the node `here`, and the rest on `there`.
  void add_tasks(uint32_t count) {
    std::vector<store::Change> tasks;
    for (uint32_t number = 2; number < count + 2; ++number)
      tasks.push_back(store::upsert(task(number, number == 2 ? here : there)));
    apply(std::move(tasks));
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
  // Lets the pacer finish its work, and passes on one item. Returns its size, or 0 without an item.
  size_t deliver_item() {
    while (pacer->run_batch(now += Pacer::kPause)) continue;
    const std::optional<std::string> text = pacer->take(stream);
    if (!text) return 0;
    pacer->sent(stream);
    rpc::AssignmentsItem item;
    REQUIRE(item.ParseFromString(*text));
    REQUIRE(state.apply(item));
    held.note(item);
    CHECK(text->size() < 2 * AssignmentFeed::kItemBytes);
    if (state.complete()) take_changes();
    return text->size();
  }
  // Returns the number of bytes sent.
  size_t deliver() {
    size_t bytes = 0;
    while (const size_t more = deliver_item()) bytes += more;
    REQUIRE(state.complete());
    return bytes;
  }
  void take_changes() {
    if (const std::optional<agent::NetworkChanges> update = state.take_network_changes(here.id)) {
      for (const endpoints::Change& change : update->changes) tables[change.topic].apply(change);
      std::erase_if(tables, [&](const auto& one) { return !update->followed.contains(one.first); });
    }
  }
  void check_against_rows() {
    const endpoints::Snapshot fresh(rows);
    for (auto& [topic, table] : tables) REQUIRE(table.apply(fresh.full(topic)).empty());
  }

  model::Node here{{{1, 2}}};
  model::Node there{{{1, 3}}};
  model::Network ingress{{{1, 4}}, {}, {"ingress"}, true, {{0x0a000000}, 24}, {0x0a000001}};
  model::Network net{{{1, 5}}, {}, {"app"}, false, {{0x0a010000}, 16}, {0x0a010001}};
  model::Service web{.id = {{1, 6}}, .name = "web"};
  store::Store rows;
  uint64_t version = 0;
  base::MonoTime now;
  std::unique_ptr<Pacer> pacer = new_pacer();
  std::unique_ptr<Pacer> follower = new_pacer();
  StreamId stream = 0;
  agent::CachedTopics held;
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
  there.description.error = "net-vxlan has crashed";  // its tunnels go on
  CHECK(is_listed());
  there.description.error.clear();
  there.description.plugins.push_back({"Network", "overlay"});
  CHECK(is_listed());
}

TEST_CASE_METHOD(FedNode, "a node follows the ingress network when it is replaced") {
  deliver();
  apply({store::erase(store::Kind::network, ingress.id)});
  deliver();
  CHECK_FALSE(tables.contains(ingress.id));
  const endpoints::Topic stand_in = endpoints::Snapshot(rows).ingress();
  CHECK(tables.contains(stand_in));
  CHECK(tables.at(endpoints::kDirectory).find<endpoints::NetworkEntry>(stand_in.bits)->stands_in());
  check_against_rows();
  ingress.id = {{1, 9}};
  apply({store::upsert(ingress)});
  web.ports = {{.target = 80, .published = 8080}};
  apply({store::upsert(web)});
  deliver();
  CHECK(tables.at(ingress.id).all<endpoints::ServiceEntry>().size() == 1);
  check_against_rows();
}

TEST_CASE_METHOD(FedNode, "encryption reaches every entry") {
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
  add_tasks(1'500);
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
  for (uint32_t number = 3; number < EndpointFeed::kLogSlack; ++number) {
    apply({store::upsert(task(number, there))});
    apply({store::erase(store::Kind::task, task(number, there).id)});
  }
  CHECK(deliver() < 1'000);
  check_against_rows();
}

TEST_CASE_METHOD(FedNode, "a node's tables match the rows after any changes") {
  std::mt19937 random(GENERATE(1, 2, 3));
  web.name.resize(GENERATE(3, 90'000), 'w');  // long entries make states of several items
  for (unsigned step = 0; step < skep::test::repeats(600); ++step) {
    model::Task one = task(2 + random() % 6, random() % 2 ? here : there);
    if (random() % 3 == 0) one.status.state = model::TaskState::failed;
    web.ports.assign(random() % 2, {.target = 80, .published = 8080});
    there.status.state = random() % 2 ? model::NodeState::ready : model::NodeState::down;
    const store::Change changes[] = {store::upsert(one), store::upsert(web), store::upsert(there),
                                     store::erase(store::Kind::task, one.id)};
    apply({changes[random() % (rows.task(one.id) ? 4 : 3)]});
    if (random() % 2 == 0) deliver_item();
    if (random() % 8 == 0) {
      std::swap(pacer, follower);
      if (random() % 2 == 0) follower = new_pacer();
      reopen();
    }
    if (random() % 4 != 0) continue;
    deliver();
    size_t own = 0;
    rows.each_task_of_node(here.id, [&](const auto&) { ++own; });
    REQUIRE(state.set().tasks.size() == own);
    REQUIRE(tables.contains(net.id) == (own > 0));
    check_against_rows();
  }
}

TEST_CASE_METHOD(FedNode, "a gap in a topic and a page that can't be read are refused") {
  rpc::AssignmentsItem item;
  item.set_full(true);
  item.add_topic_pages(transport::encode_page_fields(net.id, 7, /*more=*/false));
  CHECK(state.apply(item).error().kind == ErrorKind::conflict);
  item.set_topic_pages(0, "\xff");
  CHECK(state.apply(item).error().kind == ErrorKind::invalid);
}

TEST_CASE_METHOD(FedNode, "a new leader sends only the entries that a node lacks") {
  add_tasks(2'500);
  CHECK(deliver() > 200'000);
  SECTION("it was a follower, and the node has missed a change") {
    apply({store::erase(store::Kind::task, task(3, there).id)});
    std::swap(pacer, follower);
  }
  SECTION("it has just started") {
    pacer = new_pacer();
  }
  reopen();
  CHECK(deliver() < 1'000);
  CHECK(tables.size() == 3);
  check_against_rows();
}

TEST_CASE_METHOD(FedNode, "a node offers no digests after a leader that sent none") {
  deliver();
  rpc::AssignmentsRequest request;
  held.offer(request);
  CHECK(request.cached_size() == 2);
  rpc::AssignmentsItem item;
  item.set_full(true);
  held.note(item);
  held.offer(request);
  CHECK(request.cached_size() == 0);
}

TEST_CASE_METHOD(FedNode, "a large service is read in steps, and only if its entries can change") {
  add_tasks(3 * endpoints::Index::kStepRows);
  endpoints::Index index(rows);
  const auto steps_after = [&](std::vector<store::Change> changes) {
    index.follow(rows.apply(++version, {model::WallTime{1}, std::move(changes), {}}).changes);
    int steps = 1;
    for (; index.busy(); ++steps) index.follow({});
    return steps;
  };
  CHECK(steps_after({}) >= 3);
  const store::SpecRow same_networks{{web.id, 2}, rows.spec_of(web)};
  web.spec_version = 2;
  CHECK(steps_after({same_networks, store::upsert(web)}) == 1);
  web.ports = {{.target = 80, .published = 8080}};
  CHECK(steps_after({store::upsert(web)}) >= 3);
}

// The service is published, and many more nodes have a stream.
struct FedCrowd : FedNode {
  static constexpr size_t kNodes = 3'000;

  FedCrowd() {
    here.description.plugins = {{"Balancer", "lb-ebpf"}};
    there.description.clear_tunnel = model::TunnelState::cut_off;
    web.ports = {{.target = 80, .published = 8080}};
    apply({store::upsert(here), store::upsert(there), store::upsert(web)});
    add_tasks(1);
    for (size_t at = 0; at < kNodes; ++at)
      crowd.push_back(pacer->open({{3, at}}, {}, [this, at] { notified.push_back(crowd[at]); }));
    deliver();
    read();
    now += std::chrono::minutes(1);
  }
  // The crowd reads its items. Returns their number.
  size_t read() {
    for (const StreamId id : notified) {
      pacer->take(id);
      pacer->sent(id);
    }
    return std::exchange(notified, {}).size();
  }
  // Runs the pacer for as long as no pause is due.
  size_t read_at_once() {
    while (pacer->run_batch(now) == std::chrono::milliseconds(0)) continue;
    return read();
  }

  std::vector<StreamId> crowd;
  std::vector<StreamId> notified;
};

TEST_CASE_METHOD(FedCrowd, "many changes cost each node few items, and a batch serves few nodes") {
  size_t items = 0;
  for (uint32_t number = 3; number < 103; ++number) {
    apply({store::upsert(task(number, there))});
    pacer->run_batch(now += std::chrono::milliseconds(1));
    CHECK(notified.size() <= Pacer::kBatchItems);
    items += read();
  }
  deliver();
  items += read();
  CHECK(items >= kNodes);
  CHECK(items < 2 * kNodes);
}

TEST_CASE_METHOD(FedCrowd, "a backend is told to stop only when all nodes have its withdrawal") {
  model::Task backend = task(2, here);
  backend.desired = model::TaskState::shutdown;
  apply({store::upsert(backend)});
  CHECK(read_at_once() < kNodes);
  deliver_item();  // the one from the start of the round
  CHECK_FALSE(tables.at(ingress.id).find<TaskEntry>(backend.id.bits)->serves);
  CHECK(state.set().tasks.at(0).task.wanted());
  deliver();
  CHECK_FALSE(state.set().tasks.at(0).task.wanted());
}

TEST_CASE_METHOD(FedCrowd, "the death of a node without backends reaches the others slowly") {
  there.status.state = model::NodeState::down;
  apply({store::upsert(there)});
  const size_t early = read_at_once();
  CHECK(early <= 100);
  deliver();
  CHECK(early + read() == kNodes);
}

TEST_CASE_METHOD(FedNode, "few nodes get a large state at a time, but slow ones block no others",
                 "[endurance]") {
  web.ports = {{.target = 80, .published = 8080}};
  apply({store::upsert(web)});
  add_tasks(4000);
  deliver();
  size_t served = 0;
  for (uint64_t node = 0; node < 100; ++node) pacer->open({{9, node}}, {}, [&] { ++served; });
  while (pacer->run_batch(now) == std::chrono::milliseconds(0)) continue;
  CHECK(served == Pacer::kUnfinishedMax + 1);
  while (pacer->run_batch(now += Pacer::kPause)) continue;
  CHECK(served == 100);
}

TEST_CASE_METHOD(FedNode, "a task that is stopped during a full state is still part of it") {
  constexpr uint32_t kTasks = 4000;
  std::vector<store::Change> tasks;
  for (uint32_t number = 1; number <= kTasks; ++number)
    tasks.push_back(store::upsert(task(number, here)));
  apply(std::move(tasks));
  FeedSources sources(rows);
  AssignmentFeed feed(sources, 1, here.id);
  rpc::AssignmentsItem all;
  REQUIRE(all.ParseFromString(*feed.next()));
  REQUIRE(all.upsert_size() < int{kTasks});
  feed.defer(task(kTasks, here).id);
  while (feed.more()) REQUIRE(all.MergeFromString(*feed.next()));
  CHECK(all.upsert_size() == int{kTasks});
}

TEST_CASE_METHOD(FedCrowd, "nodes that don't read hold a bounded number of bytes") {
  web.name.resize(200'000, 'w');
  apply({store::upsert(web)});
  size_t bytes = 0;
  for (size_t batch = 0, taken = 0; batch < kNodes; ++batch) {
    pacer->run_batch(now += Pacer::kPause);
    while (taken < notified.size()) bytes += pacer->take(notified[taken++])->size();
  }
  CHECK(bytes < Pacer::kUnsentBytesMax + AssignmentFeed::kItemBytes);
  for (const StreamId id : std::vector(notified)) pacer->close(id);
  notified.clear();
  CHECK(read_at_once() > 0);
}

}  // namespace
}  // namespace skep::manager
