// Obtains a node's certificate from a manager, at a join or a renewal. Each join step is one call,
// and all share one deadline.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/transport/join.hpp"

#include <algorithm>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "core/identity/token.hpp"
#include "core/model/codec/common.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/transport/node_rpc.pb.h"

namespace skep::transport {
namespace {

using std::chrono::milliseconds;

constexpr milliseconds kStepMax{5'000};  // so that a dead address leaves time for the next
constexpr milliseconds kStatusPause{100};

// The timeout for one request during a join: kStepMax, or the time left until `end` if that is
// less.
milliseconds step_time(base::MonoTime end) {
  const auto left = std::chrono::duration_cast<milliseconds>(end - base::mono_time());
  return std::clamp(left, milliseconds(1), kStepMax);
}

template <class Reply>
Result<Reply> parse(const Result<std::string>& payload) {
  if (!payload) return fail(payload.error());
  Reply reply;
  if (!reply.ParseFromString(*payload)) {
    return fail(ErrorKind::internal, "the manager's answer can't be read");
  }
  return reply;
}

asio::awaitable<Result<std::string>> fetch_root(asio::any_io_executor loop, std::string address,
                                                base::MonoTime end) {
  ClientOptions options;
  options.connect_timeout = step_time(end);
  SKEP_CO_TRY_ASSIGN(const std::unique_ptr<RpcClient> client,
                     co_await RpcClient::connect(loop, address, options));
  const std::string request = rpc::GetRootRequest().SerializeAsString();
  const Result<std::string> answer =
      co_await client->call(Method::get_root, request, step_time(end));
  const Result<rpc::GetRootReply> reply = parse<rpc::GetRootReply>(answer);
  if (!reply) co_return fail(reply.error().within(address + " is not a skep manager"));
  co_return reply->root_pem();
}

// Checks the root CA certificate against the token's digest. The PEM must hold exactly one
// certificate, because an extra one after the correct root would also be trusted.
Status check_root(const std::string& root_pem, const identity::JoinToken& token) {
  SKEP_TRY(pki::single_certificate(root_pem));
  SKEP_TRY_ASSIGN(const identity::Digest digest, pki::certificate_digest(root_pem));
  if (digest == token.root_digest) return {};
  const std::string text = token.str();
  return fail(ErrorKind::invalid,
              "remote CA does not match fingerprint " + text.substr(0, text.rfind('-')) +
                  " of the join token: this manager belongs to another cluster; check the address, "
                  "and get the token from that manager");
}

asio::awaitable<Result<std::string>> await_certificate(RpcClient& client, std::string node,
                                                       base::MonoTime end) {
  rpc::CertificateStatusRequest request;
  request.set_node(node);
  asio::steady_timer pause(co_await asio::this_coro::executor);
  while (base::mono_time() < end) {
    const std::string payload = request.SerializeAsString();
    const Result<std::string> answer =
        co_await client.call(Method::certificate_status, payload, step_time(end));
    SKEP_CO_TRY_ASSIGN(const rpc::CertificateStatusReply reply,
                       parse<rpc::CertificateStatusReply>(answer));
    if (!reply.refused().empty()) co_return fail(ErrorKind::denied, reply.refused());
    if (!reply.certificate_pem().empty()) co_return reply.certificate_pem();
    boost::system::error_code code;
    pause.expires_after(kStatusPause);
    co_await pause.async_wait(asio::redirect_error(asio::use_awaitable, code));
  }
  co_return fail(ErrorKind::deadline,
                 "the manager has not issued the certificate in time; see `skep status` on a "
                 "manager, and join again");
}

// Joins through one manager. Sets `is_final` if an error is that manager's decision, so that no
// other address should be tried.
asio::awaitable<Result<pki::NodeCredentials>> attempt(asio::any_io_executor loop,
                                                      std::string address, JoinOrder order,
                                                      identity::JoinToken token, base::MonoTime end,
                                                      bool& is_final) {
  SKEP_CO_TRY_ASSIGN(const std::string root, co_await fetch_root(loop, address, end));
  is_final = true;
  SKEP_CO_TRY(check_root(root, token));

  ClientOptions options;
  options.root_pem = root;
  options.connect_timeout = step_time(end);
  Result<std::unique_ptr<RpcClient>> client = co_await RpcClient::connect(loop, address, options);
  is_final = client.has_value();
  if (!client) co_return fail(client.error());
  SKEP_CO_TRY_ASSIGN(pki::KeyAndRequest request, pki::make_request());
  rpc::IssueCertificateRequest issue;
  issue.set_feature_level(static_cast<uint32_t>(model::kNewestFeatureLevel));
  issue.set_data_path(order.data_path.bits);
  for (const model::Cidr route : order.routes) issue.add_routes(route.str());
  issue.set_token(order.token);
  issue.set_csr_pem(request.csr_pem);
  issue.set_availability(static_cast<proto::NodeAvailability>(order.availability));
  const std::string payload = issue.SerializeAsString();
  const Result<std::string> answer =
      co_await (*client)->call(Method::issue_certificate, payload, step_time(end));
  const Result<rpc::IssueCertificateReply> issued = parse<rpc::IssueCertificateReply>(answer);
  if (!issued) {
    // If this manager is rate-limiting joins or has no leader, another one may still succeed.
    is_final = issued.error().kind != ErrorKind::unavailable;
    co_return fail(issued.error());
  }
  SKEP_CO_TRY_ASSIGN(std::string pem, co_await await_certificate(**client, issued->node(), end));
  Result<pki::NodeCredentials> credentials =
      pki::check_credentials(root, std::move(pem), std::move(request.key_pem));
  if (credentials) credentials->unlock_key = issued->unlock_key();
  co_return credentials;
}

}  // namespace

asio::awaitable<Result<pki::NodeCredentials>> obtain_certificate(asio::any_io_executor loop,
                                                                 JoinOrder order) {
  SKEP_CO_TRY_ASSIGN(const identity::JoinToken token, identity::parse_join_token(order.token));
  if (order.remote_addresses.empty()) {
    co_return fail(ErrorKind::invalid, "no address of a manager was given to join");
  }
  const base::MonoTime end = base::mono_time() + order.deadline;
  asio::steady_timer pause(loop);
  std::optional<Error> last;
  // A manager that has just started may need a moment, so retry until the deadline.
  while (true) {
    for (const std::string& address : order.remote_addresses) {
      bool is_final = false;
      Result<pki::NodeCredentials> tried =
          co_await attempt(loop, address, order, token, end, is_final);
      if (tried || is_final) co_return tried;
      last = tried.error();
      if (last->kind == ErrorKind::invalid) co_return fail(*last);
    }
    if (base::mono_time() + std::chrono::seconds(1) >= end) co_return fail(*last);
    boost::system::error_code code;
    pause.expires_after(std::chrono::seconds(1));
    co_await pause.async_wait(asio::redirect_error(asio::use_awaitable, code));
  }
}

asio::awaitable<Result<pki::NodeCredentials>> renew_certificate(RpcClient& client,
                                                                milliseconds deadline,
                                                                std::string session) {
  SKEP_CO_TRY_ASSIGN(pki::KeyAndRequest request, pki::make_request());
  rpc::RenewCertificateRequest message;
  message.set_csr_pem(request.csr_pem);
  message.set_session(session);
  const std::string payload = message.SerializeAsString();
  const Result<std::string> answer =
      co_await client.call(Method::renew_certificate, payload, deadline);
  SKEP_CO_TRY_ASSIGN(const rpc::RenewCertificateReply reply,
                     parse<rpc::RenewCertificateReply>(answer));
  Result<pki::NodeCredentials> credentials =
      pki::check_credentials(reply.root_pem(), reply.certificate_pem(), std::move(request.key_pem));
  if (credentials) credentials->unlock_key = reply.unlock_key();
  co_return credentials;
}

}  // namespace skep::transport
