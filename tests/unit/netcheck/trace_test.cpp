// Traces through a small cluster, and the digests of its topics.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/store/draft.hpp"
#include "core/store/store.hpp"
#include "daemon/api/skep/net_trace.hpp"
#include "daemon/netcheck/view_digest.hpp"

namespace skep::api {
namespace {

using Outcome = Trace::Outcome;

// web has a replica on each of two nodes. It is on the network front, and publishes 8080. db has
// one on n2, on the network back, without a virtual IP.
struct TracedCluster {
  TracedCluster() {
    put(model::Cluster{.id = {{1, 1}}, .data_path_port = 4789});
    put(model::Network{.id = {{3, 9}}, .spec = {"ingress"}, .ingress = true});
    put(model::Network{.id = front, .spec = {"front"}, .subnet = cidr("10.0.1.0")});
    put(model::Network{.id = back, .spec = {"back"}, .subnet = cidr("10.0.2.0")});
    for (const uint64_t number : {1, 2}) {
      put(model::Node{.id = {{2, number}},
                      .description = {.hostname = "n" + std::to_string(number),
                                      .plugins = {{"Balancer", "ebpf"}}},
                      .status = {.address = "192.0.2." + std::to_string(number)}});
    }
    const model::Service web{.id = {{4, 1}},
                             .name = "web",
                             .ports = {{.target = 80, .published = 8080}},
                             .virtual_ips = {{front, cidr("10.0.1.2")}}};
    add_replica(web, 1, {front, cidr("10.0.1.3")});
    add_replica(web, 2, {front, cidr("10.0.1.4")});
    add_replica({.id = {{4, 2}}, .name = "db"}, 2, {back, cidr("10.0.2.3")});
  }

  static model::Cidr cidr(const std::string& address) {
    return *model::Cidr::parse(address + "/24");
  }
  template <class Row>
  void put(Row row) {
    store::Draft draft(rows);
    draft.put(row);
    rows.apply(++index, draft.transaction({1}));
  }
  // Slot N runs on node N.
  void add_replica(const model::Service& service, uint64_t slot, model::NetworkAddress address) {
    if (!rows.service(service.id)) {
      store::Draft draft(rows);
      draft.put_spec({service.id, 1}, {.task = {.networks = {{address.network.str()}}}});
      draft.put(service);
      rows.apply(++index, draft.transaction({1}));
    }
    put(model::Task{
        .id = {{5, index}},
        .service = service.id,
        .service_name = service.name,
        .slot = slot,
        .spec_version = 1,
        .node = {{2, slot}},
        .status = {.state = model::TaskState::running, .local_address = cidr("172.30.0.2").address},
        .addresses = {address}});
  }
  void withdraw_all() {
    std::vector<model::Task> tasks;
    rows.each_task([&](const auto& task) { tasks.push_back(*task); });
    for (model::Task& task : tasks) {
      task.desired = model::TaskState::shutdown;
      put(task);
    }
  }
  void ends(TraceRequest request, Outcome outcome, const std::string& words) {
    const Trace trace = trace_connection(rows, request).value();
    CAPTURE(trace.steps, words);
    CHECK(trace.outcome == outcome);
    CHECK(trace.steps.back().find(words) != std::string::npos);
  }

  const model::NetworkId front{{3, 1}}, back{{3, 2}};
  const model::NodeId n2{{2, 2}};
  store::Store rows;
  uint64_t index = 0;
};

TEST_CASE_METHOD(TracedCluster,
                 "a trace follows a name through a virtual IP and a balancer to the backends") {
  CHECK(trace_connection(rows, {"web", "web:80"}).value().steps ==
        std::vector<std::string>{
            "The client is task web.1 on n1.", "The resolver answers web with 10.0.1.2.",
            "10.0.1.2 is the virtual IP of service web on network front.",
            "The balancer of n1 (ebpf) picks a backend:",
            "  web.1 at 10.0.1.3:80/tcp on the same node",
            "  web.2 at 10.0.1.4:80/tcp on n2, through the tunnel to 192.0.2.2:4789/udp"});
  ends({"web.2", "tasks.web.front"}, Outcome::arrives, "web.1 at 10.0.1.3 on n1");
  ends({"web", "web.:80"}, Outcome::arrives, "web.2 at 10.0.1.4:80");
  ends({"db", "db"}, Outcome::arrives, "db.2 at 10.0.2.3 on the same node");
}

TEST_CASE_METHOD(TracedCluster,
                 "a published port is balanced by the node that receives the connection") {
  ends({"n1", "8080"}, Outcome::arrives, ":80/tcp on n2, through the tunnel to 192.0.2.2:4789");
  ends({"web", "192.0.2.2:8080"}, Outcome::arrives, "on the same node");
  ends({"n1", "localhost:8080/udp"}, Outcome::leaves, "No service publishes port 8080/udp");
  model::Node node = *rows.node(n2);
  node.description.plugins.clear();
  put(node);
  ends({"n2", ":8080"}, Outcome::fails, "no balancer");
  node.description.ports_in_use = {{8080}};
  put(node);
  ends({"n1", "n2:8080"}, Outcome::fails,
       "A process or standalone container of n2 holds that port");
  node.status.state = model::NodeState::down;
  put(node);
  ends({"n1", "n2:8080"}, Outcome::fails, "Node n2 is down");
}

TEST_CASE_METHOD(TracedCluster, "a trace says whether a port's label allows the client") {
  model::Service web = *rows.service_by_name("web");
  model::ServiceSpec spec = *rows.spec({web.id, 1});
  spec.labels["skep.publish.allow"] = "192.0.2.1";
  web.spec_version = 2;
  store::Draft draft(rows);
  draft.put_spec({web.id, 2}, spec);
  draft.put(web);
  rows.apply(++index, draft.transaction({1}));
  ends({"n1", "n2:8080"}, Outcome::arrives, "on the same node");
  ends({"web.2", "8080"}, Outcome::fails, "comes from 192.0.2.2, which the label");
  ends({"n2", "localhost:8080"}, Outcome::fails, "comes from 127.0.0.1");
}

TEST_CASE_METHOD(TracedCluster, "a trace says why a connection reaches no task") {
  ends({"web", "db"}, Outcome::fails, "db is on network back, and the client is not");
  ends({"n1", "10.0.1.2"}, Outcome::fails, "published ports only");
  ends({"web", "10.0.1.99"}, Outcome::fails, "no live task");
  ends({"web", "example.org"}, Outcome::leaves, "name servers");
  ends({"web", "198.51.100.1"}, Outcome::leaves, "routes of n1");
  withdraw_all();
  ends({"web", "web"}, Outcome::fails, "no running replica");
  ends({"db", "db"}, Outcome::fails, "no running replica");
}

TEST_CASE_METHOD(TracedCluster, "an unknown client and a malformed destination are errors") {
  CHECK(!trace_connection(rows, {"web.7", "web"}));
  for (const char* to : {"", "web:", "0", "web:65536", "80/sctp", "::1"}) {
    CHECK(!trace_connection(rows, {"web", to}));
  }
}

TEST_CASE_METHOD(TracedCluster, "only current drift on the path makes a trace uncertain") {
  Trace trace = trace_connection(rows, {"web", "web"}).value();
  add_findings(trace,
               {{n2, "n2", {{"back", "x"}, {"front", "y", netcheck::Finding::State::repaired}}}});
  CHECK(trace.outcome == Outcome::arrives);
  add_findings(trace, {{n2, "n2", {{"front", "br0 is down"}}}});
  CHECK(trace.outcome == Outcome::uncertain);
  CHECK(trace.steps.back() == "Drift on n2, network front: br0 is down");
}

TEST_CASE_METHOD(TracedCluster, "a trace names a closed port, and fails if no backend is left") {
  const model::NodeId n1{{2, 1}};
  const netcheck::Finding closed{.text = "n1 can't reach n2 on UDP 4789",
                                 .state = netcheck::Finding::State::unreachable,
                                 .peer = n2};
  const auto outcome = [&](const char* to, const netcheck::Finding& finding) {
    Trace trace = trace_connection(rows, {"web", to}).value();
    add_findings(trace, {netcheck::NodeReport{n1, "n1", {finding}}});
    CHECK((trace.outcome == Outcome::arrives) == (trace.steps.back() != closed.text + "."));
    return trace.outcome;
  };
  CHECK(outcome("10.0.1.3", closed) == Outcome::arrives);
  CHECK(outcome("web", closed) == Outcome::uncertain);
  CHECK(outcome("10.0.1.4", closed) == Outcome::fails);
  netcheck::Finding other = closed;
  other.encrypted = true;
  CHECK(outcome("10.0.1.4", other) == Outcome::arrives);
}

TEST_CASE_METHOD(TracedCluster,
                 "a stale view is a difference unless the change came during the check") {
  const netcheck::ViewDigests old = netcheck::digests_of(rows);
  withdraw_all();
  const netcheck::ViewDigests fresh = netcheck::digests_of(rows);
  const netcheck::StoreDigests steady{fresh, fresh}, changing{old, fresh};
  CHECK(steady.contradict(old, front));
  CHECK(!steady.contradict(old, endpoints::kDirectory));
  CHECK(!steady.contradict(fresh, front));
  CHECK(!changing.contradict(old, front));
}

}  // namespace
}  // namespace skep::api
