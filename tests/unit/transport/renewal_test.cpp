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
  pki::KeyAndCertificate signer = world.root;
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
  asio::steady_timer changed{world.loop};

  model::WallTime now = wall_now();
  pki::NodeCredentials mine = world.node(9, model::NodeRole::worker);
  std::vector<pki::NodeCredentials> stored;
  std::vector<std::string> warnings;
  std::vector<Error> refusals;
  int connections = 0;
  std::unique_ptr<AgentSession> session;

  RenewalStage() {
    changed.expires_at(asio::steady_timer::time_point::max());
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
            co_await changed.async_wait(asio::redirect_error(asio::use_awaitable, rung));
            const auto state = co_await asio::this_coro::cancellation_state;
            if (state.cancelled() != asio::cancellation_type::none) break;
          }
          co_return Status{};
        });
    server->handle_stream(Method::assignments,
                          [](Caller, std::string, ItemSink& sink) -> asio::awaitable<Status> {
                            rpc::AssignmentsItem full;
                            full.set_full(true);
                            full.set_generation(1);
                            std::string item = full.SerializeAsString();
                            SKEP_CO_TRY(co_await sink.send(std::move(item)));
                            co_await wait_for_cancel();
                            co_return Status{};
                          });
    server->handle_promptly(Method::heartbeat, [this](const Caller&, const std::string& payload) {
      rpc::HeartbeatRequest request;
      if (request.ParseFromString(payload) && request.has_trust())
        told.push_back(codec::decode(request.trust()).value());
      return rpc::HeartbeatReply().SerializeAsString();
    });
    server->handle_promptly(Method::renew_certificate, std::bind_front(&RenewalStage::renew, this));
    REQUIRE(server->listen("127.0.0.1:0"));
  }
  ~RenewalStage() {
    session.reset();
    server.reset();
    world.settle();
  }

  std::string row_of(const pki::PeerIdentity& who) {
    rpc::SessionItem item;
    item.set_session("session " + std::to_string(sessions));
    model::Node row;
    row.id = who.node;
    row.role = role;
    codec::encode(row, item.mutable_node());
    item.set_heartbeat_ms(50);
    if (signs_ahead.count() != 0) item.set_time_ns((now + signs_ahead).unix_ns);
    item.set_roots_pem(roots);
    codec::encode(*pki::issuer_info(signer.certificate_pem), item.mutable_wanted_issuer());
    return item.SerializeAsString();
  }

  Result<std::string> renew(const Caller& caller, const std::string& payload) {
    if (refuse) return fail(ErrorKind::unavailable, "there is no leader");
    rpc::RenewCertificateRequest request;
    if (!request.ParseFromString(payload)) return fail(ErrorKind::invalid, "bad message");
    const pki::CertificateOrder order{caller.identity->node, caller.identity->cluster, role};
    SKEP_TRY_ASSIGN(const std::string leaf,
                    pki::sign_request(signer, request.csr_pem(), order, now + signs_ahead));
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
    events.certificate_changed =
        [this](pki::NodeCredentials fresh) -> boost::asio::awaitable<Status> {
      if (full_disk) co_return fail(ErrorKind::exhausted, "no space left");
      stored.push_back(fresh);
      co_return Status();
    };
    events.warn = [this](std::string_view line) { warnings.emplace_back(line); };
    events.on_refused = [this](const Error& why) { refusals.push_back(why); };
    events.on_connected = [this](bool up, const std::string&) { connections += up ? 1 : 0; };
    session = std::make_unique<AgentSession>(world.loop.get_executor(), std::move(options), events);
    session->start();
    world.until([&] { return connections == 1 || !refusals.empty(); });
  }
  // The next item makes the session recheck the clock.
  void notify() { changed.cancel(); }
  // Exchanges heartbeats and items for a while.
  void idle() {
    const auto end = std::chrono::steady_clock::now() + std::chrono::milliseconds(200);
    world.until([&] { return std::chrono::steady_clock::now() > end; });
  }
};

}  // namespace

TEST_CASE_METHOD(RenewalStage,
                 "a certificate is renewed when due, with a new key, on the existing connection") {
  start();
  now = identity::renewal_time(mine.life, mine.draw) + std::chrono::seconds(-1);
  notify();
  idle();
  CHECK(signed_count == 0);
  now = now + std::chrono::seconds(2);
  notify();
  world.until([&] { return stored.size() == 1; });
  CHECK(stored[0].key_pem != mine.key_pem);
  CHECK(stored[0].life.not_after > mine.life.not_after);
  CHECK(stored[0].identity.node == mine.identity.node);
  idle();
  CHECK(signed_count == 1);  // the next renewal isn't due
  CHECK(sessions == 1);      // no reconnect was needed
  CHECK(session->connected());
}

TEST_CASE_METHOD(RenewalStage,
                 "a role change renews at once, and the node reconnects with the new role") {
  start();
  role = model::NodeRole::manager;
  notify();
  world.until([&] { return connections == 2; });
  REQUIRE(stored.size() == 1);
  CHECK(stored[0].identity.role == model::NodeRole::manager);
  idle();
  CHECK(signed_count == 1);
}

TEST_CASE_METHOD(
    RenewalStage,
    "a node trusts a new root, renews under it, and drops the old one, on one connection") {
  start();
  CHECK(told_first.issuer == mine.issuer);
  const pki::KeyAndCertificate next = *pki::make_root();
  const std::string old_root = roots;
  chain = *pki::cross_sign(signer, next.certificate_pem);
  signer = next;
  roots = old_root + next.certificate_pem;
  notify();
  world.until([&] { return stored.size() == 2 && !told.empty(); });
  CHECK(stored[0].certificate_pem == mine.certificate_pem);  // the roots alone
  CHECK(stored[0].root_pem == roots);
  const model::Issuer wanted = *pki::issuer_info(next.certificate_pem);
  world.until([&] { return told.back().issuer == wanted; });
  CHECK(told.back().roots_pem == roots);
  roots = next.certificate_pem;
  notify();
  world.until([&] { return told.back().roots_pem == next.certificate_pem; });
  CHECK(stored.back().root_pem == next.certificate_pem);
  CHECK(stored.back().issuer == wanted);
  CHECK(signed_count == 1);
  CHECK(sessions == 1);
}

TEST_CASE_METHOD(RenewalStage,
                 "a failed renewal is reported and retried, and stores nothing partial") {
  refuse = true;
  start();
  role = model::NodeRole::manager;
  notify();
  world.until([&] { return warnings.size() == 1; });
  CHECK(warnings[0].find(
            "(this node is being promoted to manager): there is no leader; next try in") !=
        std::string::npos);
  refuse = false;
  full_disk = true;
  now = now + std::chrono::seconds(3);
  notify();
  world.until([&] { return warnings.size() == 2; });
  CHECK_THAT(warnings[1], Catch::Contains("no space left"));
  CHECK(sessions == 1);  // still with the old certificate
  full_disk = false;
  now = now + std::chrono::seconds(5);
  notify();
  world.until([&] { return connections == 2; });
  CHECK(stored.size() == 1);
}

TEST_CASE_METHOD(RenewalStage, "an untrusted certificate is rejected and not requested in a loop") {
  start();
  signer = *pki::make_root();  // an untrusted signer
  notify();
  world.until([&] { return warnings.size() == 1; });
  idle();
  CHECK(warnings.size() == 1);
  CHECK(stored.empty());
  CHECK(session->connected());
}

TEST_CASE_METHOD(RenewalStage, "a node renews an expired certificate before its session") {
  mine = world.issued(9, model::NodeRole::worker, std::chrono::days(100));
  start();
  CHECK(refusals.empty());
  REQUIRE(stored.size() == 1);
  CHECK(told_first.key_digest == stored[0].identity.key_digest);
}

TEST_CASE_METHOD(RenewalStage,
                 "a node renews once when the leader's clock is set, whatever its own clock says") {
  start();
  signs_ahead = std::chrono::days(GENERATE(-80, 80));
  notify();
  world.until([&] { return stored.size() == 1; });
  idle();
  CHECK(signed_count == 1);
}
