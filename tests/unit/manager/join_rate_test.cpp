// Tests the rate limits on joins and on status calls, and who can use them up.
// SPDX-License-Identifier: Apache-2.0
#include "core/dispatcher/timing.hpp"
#include "daemon/manager/dispatch/node_limits.hpp"
#include "tests/unit/manager/manager_fixture.hpp"

namespace skep::manager {

TEST_CASE_METHOD(ManagerFixture,
                 "a flood of wrong tokens doesn't keep out a joiner with a valid one") {
  const Client client = connect(std::nullopt);
  rpc::IssueCertificateRequest wrong;
  wrong.set_token(new_token());
  rpc::IssueCertificateRequest valid;
  valid.set_token(worker_token);
  valid.set_csr_pem(pki::make_request()->csr_pem);

  CHECK(failed_with(ErrorKind::invalid, call(client, Method::issue_certificate, wrong)));
  REQUIRE(is_rate_limited([&] { return call(client, Method::issue_certificate, wrong); }));
  for (int i = 0; i < 5; ++i) REQUIRE(call(client, Method::issue_certificate, valid));
}

TEST_CASE_METHOD(ManagerFixture, "joiners with a valid token are rate limited too") {
  const Client client = connect(std::nullopt);
  rpc::IssueCertificateRequest request;
  request.set_token(worker_token);
  CHECK(is_rate_limited([&] { return call(client, Method::issue_certificate, request); }));
}

TEST_CASE_METHOD(ManagerFixture, "a full cluster refuses a join and names the limit",
                 "[endurance]") {
  REQUIRE(run(manager->queue().submit([](store::Draft& draft) {
    for (uint64_t n = 2; n < dispatcher::kNodesMax; ++n) draft.put(model::Node{.id = id(n)});
    return Status{};
  })));
  const Client client = connect(std::nullopt);
  rpc::IssueCertificateRequest request;
  request.set_token(worker_token);
  request.set_csr_pem(pki::make_request()->csr_pem);
  CHECK(call(client, Method::issue_certificate, request));
  const Result<std::string> refused = call(client, Method::issue_certificate, request);
  REQUIRE(failed_with(ErrorKind::exhausted, refused));
  CHECK_THAT(refused.error().message, Catch::Contains("at most 15000 nodes"));
}

TEST_CASE("status calls sent one at a time are never refused; parallel ones are") {
  const model::NodeId node{{0, 1}};
  constexpr size_t kLargestCall = 4 << 20;
  NodeLimits limits;
  NodeLimits::TimePoint now(std::chrono::hours(1));
  for (int i = 0; i < 500; ++i) REQUIRE(limits.status_delay(node, 300, now).value().count() == 0);
  for (int i = 0; i < 10; ++i) {
    const auto delay = limits.status_delay(node, kLargestCall, now);
    REQUIRE(delay);
    CHECK_FALSE(limits.status_delay(node, kLargestCall, now));
    now += *delay;
  }
}

}  // namespace skep::manager
