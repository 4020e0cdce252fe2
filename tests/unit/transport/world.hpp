// Shared by the transport tests: a loop, a cluster root and a few identities.
//
// `run` drives the loop until a coroutine finishes and returns its result. It fails the test after
// a generous timeout.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <catch2/catch.hpp>
#include <chrono>
#include <exception>
#include <optional>
#include <string>
#include <vector>

#include "daemon/transport/rpc_client.hpp"
#include "daemon/transport/rpc_server.hpp"
#include "tests/unit/until.hpp"

namespace skep::transport {

inline model::WallTime wall_now() {
  return {std::chrono::duration_cast<std::chrono::nanoseconds>(
              std::chrono::system_clock::now().time_since_epoch())
              .count()};
}

inline asio::awaitable<void> wait_for_cancel() {
  asio::steady_timer forever(co_await asio::this_coro::executor);
  forever.expires_at(asio::steady_timer::time_point::max());
  boost::system::error_code code;
  co_await forever.async_wait(asio::redirect_error(asio::use_awaitable, code));
}

struct World {
  asio::io_context loop{1};
  pki::KeyAndCertificate root = *pki::make_root();
  model::ClusterId cluster{{7, 7}};
  std::vector<std::string> logged;

  // A manager gets its authority certificate.
  pki::NodeCredentials node(uint64_t id, model::NodeRole role) const {
    pki::CertificateOrder order{model::NodeId{{1, id}}, cluster, role};
    order.is_authority = role == model::NodeRole::manager;
    return *pki::make_credentials(root, order, wall_now());
  }
  // A node certificate for 90 days, which was issued `age` ago.
  pki::NodeCredentials issued(uint64_t id, model::NodeRole role, std::chrono::days age = {}) const {
    return *pki::make_credentials(root, {model::NodeId{{1, id}}, cluster, role},
                                  wall_now() + (-age));
  }
  ServerOptions server_options() {
    ServerOptions options;
    options.credentials = node(1, model::NodeRole::manager);
    options.has_expired = [](const pki::PeerIdentity& shown) {
      return shown.expires_at < wall_now();
    };
    options.log = [this](std::string_view line) { logged.emplace_back(line); };
    return options;
  }
  ClientOptions client_options(std::optional<pki::NodeCredentials> who) const {
    ClientOptions options;
    options.root_pem = root.certificate_pem;
    options.credentials = std::move(who);
    if (options.credentials) options.cluster = cluster;
    return options;
  }
  std::string address(const RpcServer& server) const {
    return "127.0.0.1:" + std::to_string(server.port());
  }
  bool was_logged(std::string_view part) const {
    for (const std::string& line : logged) {
      if (line.find(part) != std::string::npos) return true;
    }
    return false;
  }

  template <class T>
  T run(asio::awaitable<T> coroutine) {
    std::optional<T> result;
    asio::co_spawn(loop, std::move(coroutine), [&](std::exception_ptr thrown, T value) {
      if (thrown) std::rethrow_exception(thrown);
      result = std::move(value);
    });
    until([&] { return result.has_value(); });
    return std::move(*result);
  }
  // Runs the loop until `condition` holds. Returns false if that takes longer than `limit`.
  bool reaches(const std::function<bool()>& condition, std::chrono::milliseconds limit) {
    return skep::testing::until(loop, condition, limit);
  }

  void until(const std::function<bool()>& condition) {
    REQUIRE(reaches(condition, std::chrono::seconds(20)));
  }

  Result<std::unique_ptr<RpcClient>> dial_at(const std::string& place, ClientOptions options) {
    return run(RpcClient::connect(loop.get_executor(), place, std::move(options)));
  }
  // Lets closed objects finish, so that nothing outlives the test.
  void settle() {
    loop.restart();
    loop.run_for(std::chrono::milliseconds(20));
  }
};

}  // namespace skep::transport
