// Tests joining, from token to credentials, and each way it can fail.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/transport/join.hpp"

#include <boost/asio/ip/tcp.hpp>

#include "core/identity/token.hpp"
#include "core/model/codec/common.hpp"
#include "daemon/transport/node_rpc.pb.h"
#include "tests/unit/failure_of.hpp"
#include "tests/unit/transport/world.hpp"

using namespace skep;
using namespace skep::transport;

namespace {

// Minimal certificate handlers for a manager. They sign on the second request.
struct Signer {
  World world;
  RpcServer server{world.loop.get_executor(), world.server_options()};
  std::string worker_token;
  std::string manager_token;
  std::string certificate;
  std::string behind_root;  // appended to the real root in the reply
  int questions = 0;

  static std::string token_of(const pki::KeyAndCertificate& root) {
    identity::JoinToken token;
    token.root_digest = *pki::certificate_digest(root.certificate_pem);
    token.secret = *pki::random_secret();
    return token.str();
  }

  Signer() : worker_token(token_of(world.root)), manager_token(token_of(world.root)) {
    server.handle_promptly(Method::get_root, [this](const Caller&, const std::string&) {
      rpc::GetRootReply reply;
      reply.set_root_pem(world.root.certificate_pem + behind_root);
      return reply.SerializeAsString();
    });
    server.handle_promptly(Method::issue_certificate, std::bind_front(&Signer::issue, this));
    server.handle_promptly(Method::certificate_status, [this](const Caller&, const std::string&) {
      rpc::CertificateStatusReply reply;
      if (++questions > 1) reply.set_certificate_pem(certificate);
      return reply.SerializeAsString();
    });
    REQUIRE(server.listen("127.0.0.1:0"));
  }

  Result<std::string> issue(const Caller&, const std::string& payload) {
    rpc::IssueCertificateRequest request;
    if (!request.ParseFromString(payload)) return fail(ErrorKind::invalid, "bad message");
    const auto role = identity::role_of_token(request.token(), worker_token, manager_token);
    if (!role) return fail(ErrorKind::invalid, "invalid join token");
    const pki::CertificateOrder order{model::NodeId{{3, 3}}, world.cluster, *role};
    SKEP_TRY_ASSIGN(certificate,
                    pki::sign_request(world.root, request.csr_pem(), order, wall_now()));
    rpc::IssueCertificateReply reply;
    reply.set_node(codec::encode_id(order.node));
    return reply.SerializeAsString();
  }

  Result<pki::NodeCredentials> join(const std::string& token, std::vector<std::string> addresses) {
    JoinOrder order;
    order.remote_addresses = std::move(addresses);
    order.token = token;
    order.deadline = std::chrono::milliseconds(1'500);
    return world.run(obtain_certificate(world.loop.get_executor(), std::move(order)));
  }
  std::string here() const { return world.address(server); }
};

}  // namespace

TEST_CASE_METHOD(Signer, "a node joins with a token and an address, and gets the token's role") {
  const Result<pki::NodeCredentials> worker = join(worker_token, {here()});
  REQUIRE(worker);
  CHECK(worker->identity.role == model::NodeRole::worker);
  CHECK(worker->identity.node == model::NodeId{{3, 3}});
  CHECK(questions == 2);
  const Result<pki::NodeCredentials> manager = join(manager_token, {here()});
  REQUIRE(manager);
  CHECK(manager->identity.role == model::NodeRole::manager);
}

TEST_CASE_METHOD(Signer, "a rotated token is an invalid join token") {
  const std::string old = worker_token;
  worker_token = Signer::token_of(world.root);
  const Error error = failure_of(join(old, {here()}));
  CHECK(error == Error{ErrorKind::invalid, "invalid join token"});
}

TEST_CASE_METHOD(Signer, "a manager of another cluster is detected before the token is sent") {
  World other;
  const Error error = failure_of(join(Signer::token_of(other.root), {here()}));
  CHECK(error.kind == ErrorKind::invalid);
  CHECK(error.message.find("remote CA does not match fingerprint SWMTKN-1-") == 0);
  CHECK(questions == 0);
  CHECK(certificate.empty());
}

TEST_CASE_METHOD(Signer, "an unreachable address is named, and the next one is tried") {
  asio::ip::tcp::acceptor taken(world.loop, {asio::ip::address_v4::loopback(), 0});
  const std::string dead = "127.0.0.1:" + std::to_string(taken.local_endpoint().port());
  taken.close();
  const Error error = failure_of(join(worker_token, {dead}));
  CHECK(error.kind == ErrorKind::unavailable);
  CHECK_THAT(error.message, Catch::Contains(dead));
  CHECK(join(worker_token, {dead, here()}));
}

TEST_CASE_METHOD(Signer, "a malformed token or no address is refused before anything is dialled") {
  CHECK(join("hello", {here()}).error().kind == ErrorKind::invalid);
  CHECK(join(worker_token, {}).error().kind == ErrorKind::invalid);
}

TEST_CASE_METHOD(Signer, "a second root appended to the token's root is not trusted") {
  World other;
  behind_root = other.root.certificate_pem;
  const Error error = failure_of(join(worker_token, {here()}));
  CHECK(error.kind == ErrorKind::invalid);
  CHECK_THAT(error.message, Catch::Contains("more than one certificate"));
}
