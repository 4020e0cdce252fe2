// Tests root rotation with open connections, over real TLS. No node is disconnected needlessly, and
// nodes with only the old root are refused at the end.
// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/failure_of.hpp"
#include "tests/unit/transport/world.hpp"

using namespace skep;
using namespace skep::transport;

namespace {

constexpr std::chrono::milliseconds kLongWait{10'000};

asio::awaitable<Result<std::string>> echo_over(Caller, std::string payload) {
  co_return payload;
}

// Root A, its replacement B, and a server that follows the rotation.
struct Change {
  World world;
  pki::KeyAndCertificate next = *pki::make_root();
  std::string crossed = *pki::cross_sign(world.root, next.certificate_pem);
  std::string both = world.root.certificate_pem + next.certificate_pem;
  RpcServer server{world.loop.get_executor(), world.server_options()};

  Change() {
    server.handle(Method::heartbeat, echo_over);
    REQUIRE(server.listen("127.0.0.1:0"));
  }
  ~Change() {
    server.stop();
    world.settle();
  }

  pki::NodeCredentials of_a(uint64_t id, model::NodeRole role, const std::string& roots) const {
    pki::NodeCredentials made = world.node(id, role);
    return *pki::check_credentials(roots, made.certificate_pem, made.key_pem);
  }
  pki::NodeCredentials of_b(uint64_t id, model::NodeRole role, const std::string& roots) const {
    pki::CertificateOrder order{model::NodeId{{1, id}}, world.cluster, role};
    order.is_authority = role == model::NodeRole::manager;
    pki::NodeCredentials made = *pki::make_credentials(next, order, wall_now());
    return *pki::check_credentials(roots, made.certificate_pem + crossed, made.key_pem);
  }

  Result<std::unique_ptr<RpcClient>> dial(const pki::NodeCredentials& who) {
    return world.dial_at(world.address(server), dial_as(who, kLongWait));
  }
  // The error of a call by `who` on a new connection; "" on success.
  std::string call_of(const pki::NodeCredentials& who) {
    const auto client = dial(who);
    return client ? call_on(**client) : client.error().message;
  }
  std::string call_on(RpcClient& client) {
    const auto answer = world.run(client.call(Method::heartbeat, "x", kLongWait));
    return answer ? "" : answer.error().message;
  }
};

}  // namespace

TEST_CASE_METHOD(Change,
                 "during a rotation connections stay open, and either root's certificates work") {
  const std::string& a = world.root.certificate_pem;
  const std::string& b = next.certificate_pem;
  const auto worker = model::NodeRole::worker;
  const auto manager = model::NodeRole::manager;
  const auto standing = dial(of_a(9, worker, a));
  REQUIRE(standing);
  CHECK(call_on(**standing).empty());

  // The rotation starts: the server trusts both roots and still has its old certificate.
  REQUIRE(server.set_credentials(of_a(1, manager, both)));
  CHECK(call_of(of_a(10, worker, a)).empty());
  CHECK(call_of(of_b(11, worker, both)).empty());

  // The server now has a certificate from the new root. Nodes unaware of the rotation still accept
  // it.
  REQUIRE(server.set_credentials(of_b(1, manager, both)));
  CHECK(call_of(of_a(12, worker, a)).empty());
  CHECK(call_of(of_a(13, worker, both)).empty());
  CHECK(call_of(of_b(14, worker, a)).empty());
  CHECK(call_of(of_b(15, worker, b)).empty());

  CHECK(call_on(**standing).empty());

  // The rotation is complete.
  REQUIRE(server.set_credentials(of_b(1, manager, b)));
  CHECK(call_of(of_b(16, worker, both)).empty());
  CHECK(call_of(of_b(17, worker, b)).empty());
  const std::string refused = call_of(of_a(18, worker, a));
  CHECK_THAT(refused, Catch::Contains("did not accept this node's certificate"));
  // Nodes that trust only the new root reject a manager that missed the rotation.
  REQUIRE(server.set_credentials(of_a(1, manager, a)));
  const Error error = failure_of(dial(of_b(19, worker, b)));
  CHECK_THAT(error.message, Catch::Contains("doesn't belong to this cluster"));
}

// A certificate forged with a stolen root key used to keep its rights on an open connection.
TEST_CASE_METHOD(Change,
                 "the end of a rotation closes the connections that the old root authenticated") {
  const auto manager = model::NodeRole::manager;
  REQUIRE(server.set_credentials(of_b(1, manager, both)));
  const auto forged = dial(of_a(2, manager, both));
  REQUIRE(forged);
  REQUIRE(call_on(**forged).empty());
  REQUIRE(server.set_credentials(of_b(1, manager, next.certificate_pem)));
  REQUIRE_FALSE(call_on(**forged).empty());
  // Not `unauthenticated`, which would tell an honest node that it was removed.
  CHECK(world.run((*forged)->closed()).kind == ErrorKind::unavailable);
}

TEST_CASE_METHOD(Change, "a server unaware of the rotation accepts the new root's certificates") {
  CHECK(call_of(of_b(9, model::NodeRole::worker, both)).empty());
}

TEST_CASE_METHOD(Change, "a removed node is disconnected at once, with that reason") {
  const auto removed = dial(of_a(9, model::NodeRole::worker, both));
  const auto kept = dial(of_a(10, model::NodeRole::worker, both));
  REQUIRE(removed);
  REQUIRE(kept);
  REQUIRE(call_on(**removed).empty());
  REQUIRE(call_on(**kept).empty());
  server.disconnect(model::NodeId{{1, 9}}, "this node was removed from the cluster");
  const Error why = world.run((*removed)->closed());
  CHECK(why.kind == ErrorKind::unauthenticated);
  CHECK_THAT(why.message, Catch::Contains("this node was removed from the cluster"));
  CHECK(call_on(**kept).empty());
}

TEST_CASE("a manager's stored certificate serves only a client that knows it as a manager") {
  Change change;
  World& world = change.world;
  REQUIRE(change.server.set_credentials(world.issued(1, model::NodeRole::manager)));
  CHECK_THAT(change.call_of(world.node(9, model::NodeRole::worker)),
             Catch::Contains("not a manager yet, or no longer"));
  ClientOptions leader = world.client_options(world.node(2, model::NodeRole::manager));
  leader.known_manager = model::NodeId{{1, 1}};
  CHECK(world.dial_at(world.address(change.server), leader));
}
