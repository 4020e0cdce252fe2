// Tests the session against a fake manager. It reconnects after a restart and requests the full
// state, detects gaps, loses no report, and reports refusals.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/session/session.hpp"

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/this_coro.hpp>
#include <map>
#include <set>
#include <thread>

#include "core/model/codec/codec.hpp"
#include "core/model/codec/common.hpp"
#include "daemon/transport/node_rpc.pb.h"
#include "tests/unit/transport/world.hpp"

using namespace skep;
using namespace skep::transport;
using agent::AgentSession;
using agent::AssignmentSet;
using agent::TaskReport;

namespace {

// A manager that returns fixed replies and counts requests.
struct Stage {
  World world;
  pki::NodeCredentials manager = world.node(1, model::NodeRole::manager);
  pki::NodeCredentials worker = world.node(9, model::NodeRole::worker);
  std::unique_ptr<RpcServer> server;
  uint16_t port = 0;
  std::vector<asio::ip::tcp::acceptor> silent;  // further managers, which never answer
  bool removed = false;
  raft::Generation group{1};                  // what the manager says
  std::vector<raft::Generation> generations;  // for the node to persist
  int redirects = 0;  // how often the manager will still say that there is no leader
  std::set<uint64_t> connections_asked;  // the ranges of request ids, one for each connection
  std::chrono::milliseconds connect_timeout = std::chrono::minutes(1);
  bool gap_once = false;
  bool fail_status = false;
  std::function<void()> on_accept;
  int sessions = 0;
  int beats = 0;
  int streams = 0;
  uint32_t away_ms = 0;
  uint32_t spread_ms = 0;
  std::chrono::milliseconds saved_spread{};  // by the node
  std::string hostname;
  std::map<std::string, int> states;  // task id bytes -> last state reported

  std::vector<AssignmentSet> sets;
  std::vector<model::Node> rows;
  std::vector<agent::ManagerAddress> managers;
  std::vector<Error> refusals;
  std::vector<bool> connections;

  Stage() { serve(); }
  ~Stage() {
    silent.clear();
    server.reset();
    world.settle();
  }

  void serve() {
    ServerOptions options = world.server_options();
    options.credentials = manager;
    options.removed = [this](model::NodeId) { return removed; };
    options.is_manager_address = [this](const std::string&) {
      if (on_accept) on_accept();
      return false;
    };
    server = std::make_unique<RpcServer>(world.loop.get_executor(), std::move(options));
    server->handle_stream(
        Method::session,
        [this](Caller caller, std::string payload, ItemSink& sink) -> asio::awaitable<Status> {
          connections_asked.insert(caller.request_id >> 24);
          if (redirects > 0) {
            --redirects;
            rpc::SessionItem redirect;
            redirect.set_elsewhere(true);
            redirect.set_generation(group.value);
            co_return co_await sink.send(redirect.SerializeAsString());
          }
          std::string item = open_session(caller, payload);
          SKEP_CO_TRY(co_await sink.send(std::move(item)));
          co_await wait_for_cancel();
          co_return Status{};
        });
    server->handle_stream(Method::assignments,
                          [this](Caller, std::string, ItemSink& sink) -> asio::awaitable<Status> {
                            ++streams;
                            rpc::AssignmentsItem full;
                            full.set_full(true);
                            full.set_generation(static_cast<uint64_t>(streams) * 100);
                            std::string first = full.SerializeAsString();
                            SKEP_CO_TRY(co_await sink.send(std::move(first)));
                            if (gap_once) {
                              gap_once = false;
                              rpc::AssignmentsItem difference;
                              difference.set_base(7);
                              difference.set_generation(8);
                              std::string second = difference.SerializeAsString();
                              SKEP_CO_TRY(co_await sink.send(std::move(second)));
                            }
                            co_await wait_for_cancel();
                            co_return Status{};
                          });
    server->handle_promptly(Method::heartbeat, [this](const Caller&, const std::string&) {
      ++beats;
      rpc::HeartbeatReply reply;
      reply.set_spread_ms(spread_ms);
      return reply.SerializeAsString();
    });
    server->handle_promptly(Method::status, std::bind_front(&Stage::take_status, this));
    server->handle_promptly(Method::away, [this](const Caller&, const std::string& payload) {
      rpc::AwayRequest request;
      REQUIRE(request.ParseFromString(payload));
      away_ms = request.keep_ms();
      return rpc::AwayReply().SerializeAsString();
    });
    REQUIRE(server->listen("127.0.0.1:" + std::to_string(port)));
    port = server->port();
  }

  std::string open_session(const Caller& caller, const std::string& payload) {
    rpc::SessionRequest request;
    REQUIRE(request.ParseFromString(payload));
    hostname = request.description().hostname();
    ++sessions;
    rpc::SessionItem item;
    item.set_session("session " + std::to_string(sessions));
    model::Node row;
    row.id = caller.identity->node;
    codec::encode(row, item.mutable_node());
    item.set_has_managers(true);
    rpc::Manager* entry = item.add_managers();
    entry->set_node(codec::encode_id(manager.identity.node));
    entry->set_address("127.0.0.1:" + std::to_string(port));
    for (const asio::ip::tcp::acceptor& other : silent) {
      rpc::Manager* more = item.add_managers();
      more->set_node(codec::encode_id(model::NodeId{{1, other.local_endpoint().port()}}));
      more->set_address("127.0.0.1:" + std::to_string(other.local_endpoint().port()));
    }
    item.set_heartbeat_ms(50);
    item.set_generation(group.value);
    return item.SerializeAsString();
  }

  Result<std::string> take_status(const Caller&, const std::string& payload) {
    if (fail_status) return fail(ErrorKind::unavailable, "no leader");
    rpc::StatusRequest request;
    if (!request.ParseFromString(payload)) return fail(ErrorKind::invalid, "bad message");
    for (const rpc::TaskStatusUpdate& update : request.updates()) {
      states[update.task()] = update.status().state();
    }
    if (request.has_description()) hostname = request.description().hostname();
    return std::string();
  }

  std::unique_ptr<AgentSession> start_session(const std::string& own_address = "") {
    agent::SessionOptions options;
    options.own_address = own_address;
    options.credentials = worker;
    options.spread = saved_spread;
    options.managers = {{model::NodeId{}, "127.0.0.1:" + std::to_string(port)}};
    options.description.hostname = "first";
    options.pause_min = std::chrono::milliseconds(5);
    options.pause_max = std::chrono::milliseconds(20);
    options.connect_timeout = connect_timeout;
    agent::SessionEvents events;
    events.on_assignments = [this](const AssignmentSet& set) { sets.push_back(set); };
    events.on_node = [this](const model::Node& row) { rows.push_back(row); };
    events.on_managers = [this](const std::vector<agent::ManagerAddress>& list) {
      managers = list;
    };
    events.on_generation = [this](raft::Generation seen) -> Status {
      generations.push_back(seen);
      return {};
    };
    events.on_spread = [this](std::chrono::milliseconds spread) { saved_spread = spread; };
    events.on_refused = [this](const Error& why) { refusals.push_back(why); };
    events.on_connected = [this](bool up, const std::string&) { connections.push_back(up); };
    auto made =
        std::make_unique<AgentSession>(world.loop.get_executor(), std::move(options), events);
    made->start();
    return made;
  }
};

TaskReport report(uint64_t id, model::TaskState state) {
  TaskReport made;
  made.id = model::TaskId{{2, id}};
  made.status.state = state;
  return made;
}

}  // namespace

TEST_CASE_METHOD(
    Stage,
    "a session delivers the node's row, the managers and the full state, and sends heartbeats") {
  const auto session = start_session();
  world.until([&] { return beats >= 3 && !sets.empty(); });
  CHECK(hostname == "first");
  REQUIRE(rows.size() == 1);
  CHECK(rows[0].id == worker.identity.node);
  REQUIRE(managers.size() == 1);
  CHECK(managers[0].node == manager.identity.node);
  CHECK(sets[0].generation == 100);
  CHECK(session->connected());
}

TEST_CASE_METHOD(Stage,
                 "after a manager restart the session reconnects and requests the full state") {
  const auto session = start_session();
  world.until([&] { return sets.size() == 1; });
  server.reset();
  world.until([&] { return !session->connected() && connections.size() == 2; });
  session->report({report(1, model::TaskState::running)});  // the manager is down
  serve();
  world.until([&] { return sets.size() == 2 && states.size() == 1; });
  CHECK(sessions == 2);
  CHECK(connections == std::vector<bool>{true, false, true});
}

// Regression: the handshakes of nodes that looked for a leader kept slow managers from electing one.
TEST_CASE_METHOD(Stage, "a slow manager without a leader is asked again on the same connection") {
  redirects = 3;
  static constexpr std::chrono::milliseconds kSlowAnswer{400};
  connect_timeout = kSlowAnswer / 2;
  on_accept = [] { std::this_thread::sleep_for(kSlowAnswer); };  // delays the handshake
  const auto session = start_session();
  world.until([&] { return session->connected(); });
  CHECK(redirects == 0);
  CHECK(connections_asked.size() == 1);
}

// Regression: a node waited for each manager in turn, and missed its first lease at a new leader.
TEST_CASE_METHOD(Stage, "managers that don't answer don't delay the search for the leader") {
  const asio::ip::tcp::endpoint any_port(asio::ip::address_v4::loopback(), 0);
  for (int i = 0; i < 2; ++i) silent.emplace_back(world.loop, any_port);
  const auto session = start_session();
  world.until([&] { return managers.size() == 3; });
  server.reset();
  serve();
  world.until([&] { return connections.size() == 3; });
  CHECK(session->connected());
}

TEST_CASE_METHOD(Stage,
                 "in a large cluster a node that loses its session tries the same manager first") {
  spread_ms = 500;
  silent.emplace_back(world.loop, asio::ip::tcp::endpoint(asio::ip::address_v4::loopback(), 0));
  const auto session = start_session();
  world.until([&] { return beats >= 2; });
  server.reset();
  serve();
  world.until([&] { return sessions == 2; });
  silent[0].non_blocking(true);
  CHECK_THROWS(silent[0].accept());  // nobody has dialled it
}

TEST_CASE_METHOD(Stage,
                 "a restarted node of a large cluster pauses long when a manager turns it away") {
  spread_ms = 100;
  auto session = start_session();
  world.until([&] { return beats >= 2; });
  session.reset();
  asio::ip::tcp::acceptor& busy =
      silent.emplace_back(world.loop, asio::ip::tcp::endpoint(asio::ip::address_v4::loopback(), 0));
  port = busy.local_endpoint().port();
  session = start_session();
  // Pauses are random. A usual one lasts at most the spread and `pause_max`.
  bool paused_long = false;
  for (int dial = 0; dial < 60 && !paused_long; ++dial) {
    const base::MonoTime began = base::mono_time();
    bool dialled = false;
    busy.async_accept([&](boost::system::error_code, asio::ip::tcp::socket) { dialled = true; });
    world.until([&] { return dialled; });
    paused_long = base::mono_time() - began > std::chrono::milliseconds(200);
  }
  CHECK(paused_long);
}

// Regression: a manager with a new address led, and looked for itself at the old one.
TEST_CASE_METHOD(Stage,
                 "a manager's node keeps its own way to that manager, whatever the list says") {
  worker = manager;
  const auto session = start_session("192.0.2.1:2377");
  world.until([&] { return !managers.empty(); });
  CHECK(managers[0].address == "192.0.2.1:2377");
}

TEST_CASE_METHOD(Stage, "after a gap the full state is requested on the same session") {
  gap_once = true;
  const auto session = start_session();
  world.until([&] { return sets.size() == 2; });
  CHECK(streams == 2);
  CHECK(sessions == 1);
  CHECK(sets[1].generation == 200);
}

TEST_CASE_METHOD(Stage, "a task's newest report is resent if the manager could not commit it") {
  fail_status = true;
  const auto session = start_session();
  session->report({report(1, model::TaskState::preparing), report(2, model::TaskState::failed)});
  world.until([&] { return sessions >= 2; });
  CHECK(states.empty());
  session->report({report(1, model::TaskState::running)});
  fail_status = false;
  world.until([&] { return states.size() == 2; });
  CHECK(states.at(codec::encode_id(model::TaskId{{2, 1}})) == 512);
  CHECK(states.at(codec::encode_id(model::TaskId{{2, 2}})) == 704);
}

// Seen to fail without the comparison in check_generation.
TEST_CASE_METHOD(Stage,
                 "a manager of an abandoned group is rejected, and a newer group is remembered") {
  group = raft::next_generation({1}, 77);
  const auto session = start_session();
  world.until([&] { return sets.size() == 1; });
  CHECK(generations == std::vector<raft::Generation>{group});
  // An old manager returns at that address, unaware of the new group.
  server.reset();
  world.until([&] { return !session->connected(); });
  const raft::Generation present = std::exchange(group, raft::Generation{1});
  const int before = sessions;
  serve();
  world.until([&] { return sessions >= before + 3; });
  CHECK_FALSE(session->connected());
  CHECK(sets.size() == 1);
  CHECK(rows.size() == 1);
  group = present;
  world.until([&] { return session->connected() && sets.size() == 2; });
  CHECK(generations.size() == 1);
}

TEST_CASE_METHOD(Stage,
                 "a removed node is notified once, and reconnects when it is accepted again") {
  removed = true;
  const auto session = start_session();
  world.until([&] { return refusals.size() == 1; });
  CHECK_THAT(refusals[0].message, Catch::Contains("was removed from the cluster"));
  CHECK(sessions == 0);
  removed = false;
  world.until([&] { return sessions == 1; });
  CHECK(refusals.size() == 1);
}

TEST_CASE_METHOD(Stage, "a changed description needs no new session, and away arrives") {
  const auto session = start_session();
  world.until([&] { return session->connected(); });
  model::NodeDescription description;
  description.hostname = "second";
  session->describe(description);
  world.until([&] { return hostname == "second" && session->connected(); });
  CHECK(world.run(session->away(5000)));
  CHECK(sessions == 1);
  CHECK(away_ms == 5000);
  session->stop();
  CHECK_FALSE(session->connected());
  CHECK(world.run(session->away(1)).error().kind == ErrorKind::unavailable);
}
