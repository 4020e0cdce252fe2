// Tests what a node can still do with an expired certificate.
// SPDX-License-Identifier: Apache-2.0
#include <boost/asio/detached.hpp>

#include "core/model/codec/common.hpp"
#include "daemon/transport/join.hpp"
#include "tests/unit/manager/manager_fixture.hpp"

namespace skep::manager {
namespace {

struct ExpiredNode : ManagerFixture {
  // Gives node 2 a certificate that was issued so many days ago, and lets it report that.
  pki::NodeCredentials stored(int days) {
    const pki::NodeCredentials made = issued(2, Role::worker, std::chrono::days(days));
    if (!row(2)) put_node(2, Role::worker);
    REQUIRE(run(manager->queue().submit([&](store::Draft& draft) -> Status {
      SKEP_TRY(
          requests::node_renewed(draft, id(2), made.identity.expires_at, made.identity.key_digest));
      return requests::node_trusts(draft, id(2), {.key_digest = made.identity.key_digest});
    })));
    return made;
  }
  std::string renew(const pki::NodeCredentials& with) {
    const auto fresh = run(transport::renew_certificate(*connect(with), std::chrono::seconds(15)));
    return fresh ? "renewed" : fresh.error().message;
  }

  const pki::NodeCredentials expired = stored(100);
};

}  // namespace

TEST_CASE_METHOD(ExpiredNode, "an expired certificate opens no call but the renewal") {
  const Client client = connect(issued(1, Role::manager, std::chrono::days(100)));
  for (const identity::MethodInfo& one : identity::all_methods()) {
    INFO(one.name);
    CHECK(failed_with(ErrorKind::denied, call(client, one.method, rpc::ManagersRequest())) ==
          (one.method != Method::renew_certificate));
  }
}

TEST_CASE_METHOD(ExpiredNode, "an expired key is renewed until the node has stored a later one") {
  CHECK(renew(expired) == "renewed");
  CHECK(renew(expired) == "renewed");  // the answer was lost
  stored(0);
  CHECK_THAT(renew(expired), Catch::Contains("not the last one"));
}

TEST_CASE_METHOD(ExpiredNode, "an expired certificate isn't renewed beside a live session") {
  const Client live = connect(node(2, Role::worker));
  asio::co_spawn(loop, live->open_stream(Method::session, "", [](std::string) { return Status(); }),
                 asio::detached);
  until([&] { return manager->has_session(id(2)); });
  CHECK_THAT(renew(expired), Catch::Contains("its other session"));
}

TEST_CASE_METHOD(ExpiredNode,
                 "an expired certificate of a removed node or another root isn't renewed") {
  CHECK_THAT(renew(transport::World().issued(2, Role::worker, std::chrono::days(100))),
             !Catch::Contains("renewed") && !Catch::Contains("last one"));
  REQUIRE(run(manager->write(RemoveNode{id(2)})));
  CHECK_THAT(renew(expired), Catch::Contains("removed from the cluster"));
}

TEST_CASE_METHOD(ExpiredNode, "a year after the expiry, each renewal needs an approval") {
  CHECK(renew(stored(90 + 364)) == "renewed");
  const pki::NodeCredentials old = stored(90 + 366);
  CHECK_THAT(renew(old), Catch::Contains("--label-add skep.allow-renewal=true"));
  CHECK_FALSE(run(manager->write(
      UpdateNode{id(2), row(2)->meta.version, {.labels = {{"skep.allow-renewal", "no"}}}})));
  REQUIRE(run(manager->write(
      UpdateNode{id(2), row(2)->meta.version, {.labels = {{"skep.allow-renewal", "true"}}}})));
  CHECK(renew(old) == "renewed");
  CHECK_THAT(renew(old), Catch::Contains("over a year ago"));
}

TEST_CASE_METHOD(ExpiredNode, "a replaced certificate is worthless before it expires") {
  const pki::NodeCredentials old = stored(2);
  const Client held = connect(old);
  stored(1);
  REQUIRE(run(manager->queue().submit([&](store::Draft& draft) {
    return requests::node_trusts(draft, id(2), {.key_digest = old.identity.key_digest});
  })));
  CHECK_THAT(renew(old), Catch::Contains("not the last one"));
  CHECK(failed_with(ErrorKind::denied, call(connect(old), Method::leave, rpc::LeaveRequest())));
  CHECK_FALSE(run(transport::renew_certificate(*held, std::chrono::seconds(15))));
  const Status session =
      run(held->open_stream(Method::session, "", [](std::string) { return Status(); }));
  CHECK((!session && session.error().kind == ErrorKind::denied));
}

TEST_CASE_METHOD(ExpiredNode, "a certificate that is newer than a restored row is accepted") {
  CHECK(renew(issued(2, Role::worker, std::chrono::days(GENERATE(1, 95)))) == "renewed");
}

TEST_CASE_METHOD(ExpiredNode, "a node certificate can't relay the renewal of another node") {
  rpc::RenewCertificateRequest request;
  request.set_csr_pem(pki::make_request()->csr_pem);
  request.mutable_relayed()->set_node(codec::encode_id(id(1)));
  request.mutable_relayed()->set_is_authority(true);
  CHECK(failed_with(ErrorKind::denied,
                    call(connect(issued(2, Role::manager)), Method::renew_certificate, request)));
}

}  // namespace skep::manager
