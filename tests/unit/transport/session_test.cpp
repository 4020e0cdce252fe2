// Tests the session against a fake manager. It reconnects after a restart and requests the full
// state, detects gaps, loses no report, and reports refusals.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/session/session.hpp"

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <map>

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

asio::awaitable<void> wait_for_cancel() {
  asio::steady_timer forever(co_await asio::this_coro::executor);
  forever.expires_at(asio::steady_timer::time_point::max());
  boost::system::error_code code;
  co_await forever.async_wait(asio::redirect_error(asio::use_awaitable, code));
}

// A manager that returns fixed replies and counts requests.
struct Stage {
  World world;
  NodeCredentials manager = world.node(1, model::NodeRole::manager);
  NodeCredentials worker = world.node(9, model::NodeRole::worker);
  std::unique_ptr<RpcServer> server;
  uint16_t port = 0;
  std::vector<asio::ip::tcp::acceptor> silent;  // further managers, which never answer
  bool removed = false;
  raft::Generation group{1};                  // what the manager says
  std::vector<raft::Generation> generations;  // for the node to persist
  bool gap_once = false;
  bool fail_status = false;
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

  ~Stage() {
    silent.clear();
    server.reset();
    world.settle();
  }

  void serve() {
    ServerOptions options = world.server_options();
    options.credentials = manager;
    options.removed = [this](model::NodeId) { return removed; };
    server = std::make_unique<RpcServer>(world.loop.get_executor(), std::move(options));
    server->handle_stream(
        Method::session,
        [this](Caller caller, std::string payload, ItemSink& sink) -> asio::awaitable<Status> {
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
    server->handle(Method::heartbeat,
                   [this](Caller, std::string) -> asio::awaitable<Result<std::string>> {
                     ++beats;
                     rpc::HeartbeatReply reply;
                     reply.set_spread_ms(spread_ms);
                     co_return reply.SerializeAsString();
                   });
    server->handle(Method::status,
                   [this](Caller, std::string payload) -> asio::awaitable<Result<std::string>> {
                     co_return take_status(payload);
                   });
    server->handle(Method::away,
                   [this](Caller, std::string payload) -> asio::awaitable<Result<std::string>> {
                     rpc::AwayRequest request;
                     if (!request.ParseFromString(payload)) {
                       co_return fail(ErrorKind::invalid, "bad message");
                     }
                     away_ms = request.keep_ms();
                     co_return rpc::AwayReply().SerializeAsString();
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

  Result<std::string> take_status(const std::string& payload) {
    if (fail_status) return fail(ErrorKind::unavailable, "no leader");
    rpc::StatusRequest request;
    if (!request.ParseFromString(payload)) return fail(ErrorKind::invalid, "bad message");
    for (const rpc::TaskStatusUpdate& update : request.updates()) {
      states[update.task()] = update.status().state();
    }
    if (request.has_description()) hostname = request.description().hostname();
    return std::string();
  }

  std::unique_ptr<AgentSession> session(const std::string& own_address = "") {
    agent::SessionOptions options;
    options.own_address = own_address;
    options.credentials = worker;
    options.spread = saved_spread;
    options.managers = {{model::NodeId{}, "127.0.0.1:" + std::to_string(port)}};
    options.description.hostname = "first";
    options.pause_min = std::chrono::milliseconds(5);
    options.pause_max = std::chrono::milliseconds(20);
    options.connect_timeout = std::chrono::minutes(1);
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

TEST_CASE(
    "a session delivers the node's row, the managers and the full state, and sends heartbeats") {
  Stage stage;
  stage.serve();
  const auto session = stage.session();
  stage.world.until([&] { return stage.beats >= 3 && !stage.sets.empty(); });
  CHECK(stage.hostname == "first");
  REQUIRE(stage.rows.size() == 1);
  CHECK(stage.rows[0].id == stage.worker.identity.node);
  REQUIRE(stage.managers.size() == 1);
  CHECK(stage.managers[0].node == stage.manager.identity.node);
  CHECK(stage.sets[0].generation == 100);
  CHECK(session->connected());
}

TEST_CASE("after a manager restart the session reconnects and requests the full state") {
  Stage stage;
  stage.serve();
  const auto session = stage.session();
  stage.world.until([&] { return stage.sets.size() == 1; });
  stage.server.reset();
  stage.world.until([&] { return !session->connected() && stage.connections.size() == 2; });
  session->report({report(1, model::TaskState::running)});  // the manager is down
  stage.serve();
  stage.world.until([&] { return stage.sets.size() == 2 && stage.states.size() == 1; });
  CHECK(stage.sessions == 2);
  CHECK(stage.connections == std::vector<bool>{true, false, true});
}

// Regression: a node waited for each manager in turn, and missed its first lease at a new leader.
TEST_CASE("managers that don't answer don't delay the search for the leader") {
  Stage stage;
  const asio::ip::tcp::endpoint any_port(asio::ip::address_v4::loopback(), 0);
  for (int i = 0; i < 2; ++i) stage.silent.emplace_back(stage.world.loop, any_port);
  stage.serve();
  const auto session = stage.session();
  stage.world.until([&] { return stage.managers.size() == 3; });
  stage.server.reset();
  stage.serve();
  stage.world.until([&] { return stage.connections.size() == 3; });
  CHECK(session->connected());
}

TEST_CASE("in a large cluster a node that loses its session tries the same manager first") {
  Stage stage;
  stage.spread_ms = 500;
  stage.silent.emplace_back(stage.world.loop,
                            asio::ip::tcp::endpoint(asio::ip::address_v4::loopback(), 0));
  stage.serve();
  const auto session = stage.session();
  stage.world.until([&] { return stage.beats >= 2; });
  stage.server.reset();
  stage.serve();
  stage.world.until([&] { return stage.sessions == 2; });
  stage.silent[0].non_blocking(true);
  CHECK_THROWS(stage.silent[0].accept());  // nobody has dialled it
}

TEST_CASE("a restarted node of a large cluster pauses long when a manager turns it away") {
  Stage stage;
  stage.spread_ms = 100;
  stage.serve();
  auto session = stage.session();
  stage.world.until([&] { return stage.beats >= 2; });
  session.reset();
  asio::ip::tcp::acceptor& busy = stage.silent.emplace_back(
      stage.world.loop, asio::ip::tcp::endpoint(asio::ip::address_v4::loopback(), 0));
  stage.port = busy.local_endpoint().port();
  session = stage.session();
  // Pauses are random. A usual one lasts at most the spread and `pause_max`.
  bool paused_long = false;
  for (int dial = 0; dial < 60 && !paused_long; ++dial) {
    const base::MonoTime began = base::mono_time();
    bool dialled = false;
    busy.async_accept([&](boost::system::error_code, asio::ip::tcp::socket) { dialled = true; });
    stage.world.until([&] { return dialled; });
    paused_long = base::mono_time() - began > std::chrono::milliseconds(200);
  }
  CHECK(paused_long);
}

// Regression: a manager with a new address led, and looked for itself at the old one.
TEST_CASE("a manager's node keeps its own way to that manager, whatever the list says") {
  Stage stage;
  stage.worker = stage.manager;
  stage.serve();
  const auto session = stage.session("192.0.2.1:2377");
  stage.world.until([&] { return !stage.managers.empty(); });
  CHECK(stage.managers[0].address == "192.0.2.1:2377");
}

TEST_CASE("after a gap the full state is requested on the same session") {
  Stage stage;
  stage.gap_once = true;
  stage.serve();
  const auto session = stage.session();
  stage.world.until([&] { return stage.sets.size() == 2; });
  CHECK(stage.streams == 2);
  CHECK(stage.sessions == 1);
  CHECK(stage.sets[1].generation == 200);
}

TEST_CASE("a task's newest report is resent if the manager could not commit it") {
  Stage stage;
  stage.fail_status = true;
  stage.serve();
  const auto session = stage.session();
  session->report({report(1, model::TaskState::preparing), report(2, model::TaskState::failed)});
  stage.world.until([&] { return stage.sessions >= 2; });
  CHECK(stage.states.empty());
  session->report({report(1, model::TaskState::running)});
  stage.fail_status = false;
  stage.world.until([&] { return stage.states.size() == 2; });
  CHECK(stage.states.at(codec::encode_id(model::TaskId{{2, 1}})) == 512);
  CHECK(stage.states.at(codec::encode_id(model::TaskId{{2, 2}})) == 704);
}

// Seen to fail without the comparison in check_generation.
TEST_CASE("a manager of an abandoned group is rejected, and a newer group is remembered") {
  Stage stage;
  stage.group = raft::next_generation({1}, 77);
  stage.serve();
  const auto session = stage.session();
  stage.world.until([&] { return stage.sets.size() == 1; });
  CHECK(stage.generations == std::vector<raft::Generation>{stage.group});
  // An old manager returns at that address, unaware of the new group.
  stage.server.reset();
  stage.world.until([&] { return !session->connected(); });
  const raft::Generation present = std::exchange(stage.group, raft::Generation{1});
  const int before = stage.sessions;
  stage.serve();
  stage.world.until([&] { return stage.sessions >= before + 3; });
  CHECK_FALSE(session->connected());
  CHECK(stage.sets.size() == 1);
  CHECK(stage.rows.size() == 1);
  stage.group = present;
  stage.world.until([&] { return session->connected() && stage.sets.size() == 2; });
  CHECK(stage.generations.size() == 1);
}

TEST_CASE("a removed node is notified once, and reconnects when it is accepted again") {
  Stage stage;
  stage.removed = true;
  stage.serve();
  const auto session = stage.session();
  stage.world.until([&] { return stage.refusals.size() == 1; });
  CHECK(stage.refusals[0].message.find("was removed from the cluster") != std::string::npos);
  CHECK(stage.sessions == 0);
  stage.removed = false;
  stage.world.until([&] { return stage.sessions == 1; });
  CHECK(stage.refusals.size() == 1);
}

TEST_CASE("a changed description needs no new session, and away arrives") {
  Stage stage;
  stage.serve();
  const auto session = stage.session();
  stage.world.until([&] { return session->connected(); });
  model::NodeDescription description;
  description.hostname = "second";
  session->describe(description);
  stage.world.until([&] { return stage.hostname == "second" && session->connected(); });
  CHECK(stage.world.run(session->away(5000)));
  CHECK(stage.sessions == 1);
  CHECK(stage.away_ms == 5000);
  session->stop();
  CHECK_FALSE(session->connected());
  CHECK(stage.world.run(session->away(1)).error().kind == ErrorKind::unavailable);
}
