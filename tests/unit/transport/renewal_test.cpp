// Tests certificate renewal against a signing manager: on schedule, on demand, after a failure, and
// after expiry. The test controls the clock.
// SPDX-License-Identifier: Apache-2.0
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "core/model/codec/codec.hpp"
#include "core/model/codec/common.hpp"
#include "daemon/agent/session/session.hpp"
#include "daemon/transport/node_rpc.pb.h"
#include "tests/unit/transport/world.hpp"

using namespace skep;
using namespace skep::transport;
using agent::AgentSession;

namespace {

// A manager that sends the node's row and the cluster's roots, and signs every request.
struct RenewalStage {
  World world;
  KeyAndCertificate signer = world.root;
  std::string chain;
  std::string roots = world.root.certificate_pem;
  model::NodeRole role = model::NodeRole::worker;
  std::unique_ptr<RpcServer> server;
  int sessions = 0;
  int signed_count = 0;
  bool refuse = false;
  model::Nanoseconds signs_ahead{0};  // of the node's clock
  bool full_disk = false;
  std::vector<model::NodeTrust> told;  // by beats
  model::NodeTrust told_first;         // at session start
  asio::steady_timer news{world.loop};

  model::WallTime now = wall_now();
  NodeCredentials mine = world.node(9, model::NodeRole::worker);
  std::vector<NodeCredentials> stored;
  std::vector<std::string> warnings;
  std::vector<Error> refusals;
  int connections = 0;
  std::unique_ptr<AgentSession> session;

  RenewalStage() {
    news.expires_at(asio::steady_timer::time_point::max());
    server = std::make_unique<RpcServer>(world.loop.get_executor(), world.server_options());
    server->handle_stream(
        Method::session,
        [this](Caller caller, std::string payload, ItemSink& sink) -> asio::awaitable<Status> {
          rpc::SessionRequest request;
          if (!request.ParseFromString(payload)) co_return Status{};
          told_first = codec::decode(request.trust()).value();
          ++sessions;
          while (!sink.closed()) {
            std::string item = row_of(*caller.identity);
            SKEP_CO_TRY(co_await sink.send(std::move(item)));
            boost::system::error_code rung;
            co_await news.async_wait(asio::redirect_error(asio::use_awaitable, rung));
            const auto state = co_await asio::this_coro::cancellation_state;
            if (state.cancelled() != asio::cancellation_type::none) break;
          }
          co_return Status{};
        });
    server->handle_stream(
        Method::assignments,
        [this](Caller, std::string, ItemSink& sink) -> asio::awaitable<Status> {
          rpc::AssignmentsItem full;
          full.set_full(true);
          full.set_generation(1);
          std::string item = full.SerializeAsString();
          SKEP_CO_TRY(co_await sink.send(std::move(item)));
          asio::steady_timer forever(world.loop);
          forever.expires_at(asio::steady_timer::time_point::max());
          boost::system::error_code code;
          co_await forever.async_wait(asio::redirect_error(asio::use_awaitable, code));
          co_return Status{};
        });
    server->handle(Method::heartbeat,
                   [this](Caller, std::string payload) -> asio::awaitable<Result<std::string>> {
                     rpc::HeartbeatRequest request;
                     if (request.ParseFromString(payload) && request.has_trust()) {
                       told.push_back(codec::decode(request.trust()).value());
                     }
                     co_return rpc::HeartbeatReply().SerializeAsString();
                   });
    server->handle(
        Method::renew_certificate,
        [this](Caller caller, std::string payload) -> asio::awaitable<Result<std::string>> {
          co_return renew(*caller.identity, payload);
        });
    REQUIRE(server->listen("127.0.0.1:0"));
  }
  ~RenewalStage() {
    session.reset();
    server.reset();
    world.settle();
  }

  std::string row_of(const PeerIdentity& who) {
    rpc::SessionItem item;
    item.set_session("session " + std::to_string(sessions));
    model::Node row;
    row.id = who.node;
    row.role = role;
    codec::encode(row, item.mutable_node());
    item.set_heartbeat_ms(50);
    if (signs_ahead.count() != 0) item.set_time_ns((now + signs_ahead).unix_ns);
    item.set_roots_pem(roots);
    codec::encode(*issuer_info(signer.certificate_pem), item.mutable_wanted_issuer());
    return item.SerializeAsString();
  }

  Result<std::string> renew(const PeerIdentity& who, const std::string& payload) {
    if (refuse) return fail(ErrorKind::unavailable, "there is no leader");
    rpc::RenewCertificateRequest request;
    if (!request.ParseFromString(payload)) return fail(ErrorKind::invalid, "bad message");
    const CertificateOrder order{who.node, who.cluster, role};
    SKEP_TRY_ASSIGN(const std::string leaf,
                    sign_request(signer, request.csr_pem(), order, now + signs_ahead));
    ++signed_count;
    rpc::RenewCertificateReply reply;
    reply.set_certificate_pem(leaf + chain);
    reply.set_root_pem(roots);
    return reply.SerializeAsString();
  }

  void start() {
    agent::SessionOptions options;
    options.credentials = mine;
    options.managers = {{model::NodeId{}, world.address(*server)}};
    options.pause_min = std::chrono::milliseconds(5);
    options.pause_max = std::chrono::milliseconds(20);
    options.clock = [this] { return now; };
    agent::SessionEvents events;
    events.certificate_changed = [this](const NodeCredentials& fresh) -> Status {
      if (full_disk) return fail(ErrorKind::exhausted, "no space left");
      stored.push_back(fresh);
      return {};
    };
    events.warn = [this](std::string_view line) { warnings.emplace_back(line); };
    events.on_refused = [this](const Error& why) { refusals.push_back(why); };
    events.on_connected = [this](bool up, const std::string&) { connections += up ? 1 : 0; };
    session = std::make_unique<AgentSession>(world.loop.get_executor(), std::move(options), events);
    session->start();
    world.until([&] { return connections == 1 || !refusals.empty(); });
  }
  // The next item makes the session recheck the clock.
  void notify() { news.cancel(); }
  // Exchanges heartbeats and items for a while.
  void idle() {
    const size_t lines = world.logged.size();
    const auto end = std::chrono::steady_clock::now() + std::chrono::milliseconds(200);
    world.until([&] { return std::chrono::steady_clock::now() > end; });
    CHECK(world.logged.size() >= lines);
  }
};

}  // namespace

TEST_CASE("a certificate is renewed when due, with a new key, on the existing connection") {
  RenewalStage stage;
  stage.start();
  stage.now = identity::renewal_time(stage.mine.life, stage.mine.draw) + std::chrono::seconds(-1);
  stage.notify();
  stage.idle();
  CHECK(stage.signed_count == 0);
  stage.now = stage.now + std::chrono::seconds(2);
  stage.notify();
  stage.world.until([&] { return stage.stored.size() == 1; });
  CHECK(stage.stored[0].key_pem != stage.mine.key_pem);
  CHECK(stage.stored[0].life.not_after > stage.mine.life.not_after);
  CHECK(stage.stored[0].identity.node == stage.mine.identity.node);
  stage.idle();
  CHECK(stage.signed_count == 1);  // the next renewal isn't due
  CHECK(stage.sessions == 1);      // no reconnect was needed
  CHECK(stage.session->connected());
}

TEST_CASE("a role change renews at once, and the node reconnects with the new role") {
  RenewalStage stage;
  stage.start();
  stage.role = model::NodeRole::manager;
  stage.notify();
  stage.world.until([&] { return stage.connections == 2; });
  REQUIRE(stage.stored.size() == 1);
  CHECK(stage.stored[0].identity.role == model::NodeRole::manager);
  stage.idle();
  CHECK(stage.signed_count == 1);
}

TEST_CASE("a node trusts a new root, renews under it, and drops the old one, on one connection") {
  RenewalStage stage;
  stage.start();
  CHECK(stage.told_first.issuer == stage.mine.issuer);
  const KeyAndCertificate next = *make_root();
  const std::string old_root = stage.roots;
  stage.chain = *cross_sign(stage.signer, next.certificate_pem);
  stage.signer = next;
  stage.roots = old_root + next.certificate_pem;
  stage.notify();
  stage.world.until([&] { return stage.stored.size() == 2 && !stage.told.empty(); });
  CHECK(stage.stored[0].certificate_pem == stage.mine.certificate_pem);  // the roots alone
  CHECK(stage.stored[0].root_pem == stage.roots);
  const model::Issuer wanted = *issuer_info(next.certificate_pem);
  stage.world.until([&] { return stage.told.back().issuer == wanted; });
  CHECK(stage.told.back().roots_pem == stage.roots);
  stage.roots = next.certificate_pem;
  stage.notify();
  stage.world.until([&] { return stage.told.back().roots_pem == next.certificate_pem; });
  CHECK(stage.stored.back().root_pem == next.certificate_pem);
  CHECK(stage.stored.back().issuer == wanted);
  CHECK(stage.signed_count == 1);
  CHECK(stage.sessions == 1);
}

TEST_CASE("a failed renewal is reported and retried, and stores nothing partial") {
  RenewalStage stage;
  stage.refuse = true;
  stage.start();
  stage.role = model::NodeRole::manager;
  stage.notify();
  stage.world.until([&] { return stage.warnings.size() == 1; });
  CHECK(stage.warnings[0].find(
            "(this node is being promoted to manager): there is no leader; next try in") !=
        std::string::npos);
  stage.refuse = false;
  stage.full_disk = true;
  stage.now = stage.now + std::chrono::seconds(3);
  stage.notify();
  stage.world.until([&] { return stage.warnings.size() == 2; });
  CHECK(stage.warnings[1].find("no space left") != std::string::npos);
  CHECK(stage.sessions == 1);  // still with the old certificate
  stage.full_disk = false;
  stage.now = stage.now + std::chrono::seconds(5);
  stage.notify();
  stage.world.until([&] { return stage.connections == 2; });
  CHECK(stage.stored.size() == 1);
}

TEST_CASE("an untrusted certificate is rejected and not requested in a loop") {
  RenewalStage stage;
  stage.start();
  stage.signer = *make_root();  // an untrusted signer
  stage.notify();
  stage.world.until([&] { return stage.warnings.size() == 1; });
  stage.idle();
  CHECK(stage.warnings.size() == 1);
  CHECK(stage.stored.empty());
  CHECK(stage.session->connected());
}

TEST_CASE("a node renews an expired certificate before its session") {
  RenewalStage stage;
  stage.mine = stage.world.issued(9, model::NodeRole::worker, std::chrono::days(100));
  stage.start();
  CHECK(stage.refusals.empty());
  REQUIRE(stage.stored.size() == 1);
  CHECK(stage.told_first.key_digest == stage.stored[0].identity.key_digest);
}

TEST_CASE("a node renews once when the leader's clock is set, whatever its own clock says") {
  RenewalStage stage;
  stage.start();
  stage.signs_ahead = std::chrono::days(GENERATE(-80, 80));
  stage.notify();
  stage.world.until([&] { return stage.stored.size() == 1; });
  stage.idle();
  CHECK(stage.signed_count == 1);
}
