// Tests root rotation with open connections, over real TLS. No node is disconnected needlessly, and
// nodes with only the old root are refused at the end.
// SPDX-License-Identifier: Apache-2.0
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
  KeyAndCertificate next = *make_root();
  std::string crossed = *cross_sign(world.root, next.certificate_pem);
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

  NodeCredentials of_a(uint64_t id, model::NodeRole role, const std::string& roots) const {
    NodeCredentials made = world.node(id, role);
    return *check_credentials(roots, made.certificate_pem, made.key_pem);
  }
  NodeCredentials of_b(uint64_t id, model::NodeRole role, const std::string& roots) const {
    CertificateOrder order{model::NodeId{{1, id}}, world.cluster, role};
    order.is_authority = role == model::NodeRole::manager;
    NodeCredentials made = *make_credentials(next, order, wall_now());
    return *check_credentials(roots, made.certificate_pem + crossed, made.key_pem);
  }

  Result<std::unique_ptr<RpcClient>> dial(const NodeCredentials& who) {
    ClientOptions options;
    options.root_pem = who.root_pem;
    options.credentials = who;
    options.cluster = world.cluster;
    return world.run(
        RpcClient::connect(world.loop.get_executor(), world.address(server), std::move(options)));
  }
  // The error of a call by `who` on a new connection; "" on success.
  std::string call_of(const NodeCredentials& who) {
    const auto client = dial(who);
    return client ? call_on(**client) : client.error().message;
  }
  std::string call_on(RpcClient& client) {
    const auto answer = world.run(client.call(Method::heartbeat, "x", kLongWait));
    return answer ? "" : answer.error().message;
  }
};

}  // namespace

TEST_CASE("during a rotation connections stay open, and either root's certificates work") {
  Change change;
  const std::string& a = change.world.root.certificate_pem;
  const std::string& b = change.next.certificate_pem;
  const auto worker = model::NodeRole::worker;
  const auto manager = model::NodeRole::manager;
  const auto standing = change.dial(change.of_a(9, worker, a));
  REQUIRE(standing);
  CHECK(change.call_on(**standing).empty());

  // The rotation starts: the server trusts both roots and still has its old certificate.
  REQUIRE(change.server.set_credentials(change.of_a(1, manager, change.both)));
  CHECK(change.call_of(change.of_a(10, worker, a)).empty());
  CHECK(change.call_of(change.of_b(11, worker, change.both)).empty());

  // The server now has a certificate from the new root. Nodes unaware of the rotation still accept
  // it.
  REQUIRE(change.server.set_credentials(change.of_b(1, manager, change.both)));
  CHECK(change.call_of(change.of_a(12, worker, a)).empty());
  CHECK(change.call_of(change.of_a(13, worker, change.both)).empty());
  CHECK(change.call_of(change.of_b(14, worker, a)).empty());
  CHECK(change.call_of(change.of_b(15, worker, b)).empty());

  CHECK(change.call_on(**standing).empty());

  // The rotation is complete.
  REQUIRE(change.server.set_credentials(change.of_b(1, manager, b)));
  CHECK(change.call_of(change.of_b(16, worker, change.both)).empty());
  CHECK(change.call_of(change.of_b(17, worker, b)).empty());
  const std::string refused = change.call_of(change.of_a(18, worker, a));
  CHECK(refused.find("did not accept this node's certificate") != std::string::npos);
  // Nodes that trust only the new root reject a manager that missed the rotation.
  REQUIRE(change.server.set_credentials(change.of_a(1, manager, a)));
  const auto deceived = change.dial(change.of_b(19, worker, b));
  REQUIRE_FALSE(deceived);
  CHECK(deceived.error().message.find("doesn't belong to this cluster") != std::string::npos);
}

// A certificate forged with a stolen root key used to keep its rights on an open connection.
TEST_CASE("the end of a rotation closes the connections that the old root authenticated") {
  Change change;
  const auto manager = model::NodeRole::manager;
  REQUIRE(change.server.set_credentials(change.of_b(1, manager, change.both)));
  const auto forged = change.dial(change.of_a(2, manager, change.both));
  REQUIRE(forged);
  REQUIRE(change.call_on(**forged).empty());
  REQUIRE(change.server.set_credentials(change.of_b(1, manager, change.next.certificate_pem)));
  REQUIRE_FALSE(change.call_on(**forged).empty());
  // Not `unauthenticated`, which would tell an honest node that it was removed.
  CHECK(change.world.run((*forged)->closed()).kind == ErrorKind::unavailable);
}

TEST_CASE("a server unaware of the rotation accepts the new root's certificates") {
  Change change;
  CHECK(change.call_of(change.of_b(9, model::NodeRole::worker, change.both)).empty());
}

TEST_CASE("a removed node is disconnected at once, with that reason") {
  Change change;
  const auto removed = change.dial(change.of_a(9, model::NodeRole::worker, change.both));
  const auto kept = change.dial(change.of_a(10, model::NodeRole::worker, change.both));
  REQUIRE(removed);
  REQUIRE(kept);
  REQUIRE(change.call_on(**removed).empty());
  REQUIRE(change.call_on(**kept).empty());
  change.server.disconnect(model::NodeId{{1, 9}}, "this node was removed from the cluster");
  const Error why = change.world.run((*removed)->closed());
  CHECK(why.kind == ErrorKind::unauthenticated);
  CHECK(why.message.find("this node was removed from the cluster") != std::string::npos);
  CHECK(change.call_on(**kept).empty());
}

TEST_CASE("a manager's stored certificate serves only a client that knows it as a manager") {
  Change change;
  World& world = change.world;
  REQUIRE(change.server.set_credentials(world.issued(1, model::NodeRole::manager)));
  CHECK_THAT(change.call_of(world.node(9, model::NodeRole::worker)),
             Catch::Contains("not a manager yet, or no longer"));
  ClientOptions leader = world.client_options(world.node(2, model::NodeRole::manager));
  leader.known_manager = model::NodeId{{1, 1}};
  CHECK(world.run(
      RpcClient::connect(world.loop.get_executor(), world.address(change.server), leader)));
}
