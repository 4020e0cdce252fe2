// The rate limit on joining, and who can use it up.
// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/manager/manager_fixture.hpp"

namespace skep::manager {

TEST_CASE_METHOD(ManagerFixture,
                 "a flood of wrong tokens doesn't keep out a joiner with a valid one") {
  const Client client = connect(std::nullopt);
  rpc::IssueCertificateRequest wrong;
  wrong.set_token(new_token());
  rpc::IssueCertificateRequest valid;
  valid.set_token(worker_token);
  valid.set_csr_pem(transport::make_request()->csr_pem);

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

}  // namespace skep::manager
