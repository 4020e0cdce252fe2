// Tests that a client's retries get through to a slow server, and still give up quickly on a
// machine that is cut off. With fixed timeouts, slow managers began their handshakes again forever.
// SPDX-License-Identifier: Apache-2.0
#include <boost/asio/ip/tcp.hpp>

#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "tests/unit/transport/world.hpp"

namespace skep::transport::slow_test {
namespace {

using namespace std::chrono_literals;

constexpr auto kUsual = 40ms;
constexpr auto kSlowAnswer = 100ms;
constexpr int kTriesMax = 8;  // three suffice on an idle machine

asio::awaitable<Result<std::string>> answer_late(Caller, std::string) {
  co_await async::sleep_for(kSlowAnswer);
  co_return std::string();
}

// The server has a loop of its own, so that a test can hold it back while its kernel accepts.
struct SlowServer : World {
  SlowServer() {
    server.handle(Method::heartbeat, answer_late);
    REQUIRE(server.listen("127.0.0.1:0"));
    options.connect_timeout = kUsual;
  }

  // Runs `coroutine`, and the server from kSlowAnswer on.
  template <class T>
  T run_with_server(asio::awaitable<T> coroutine) {
    std::optional<T> result;
    asio::co_spawn(loop, std::move(coroutine), [&](std::exception_ptr thrown, T value) {
      if (thrown) std::rethrow_exception(thrown);
      result = std::move(value);
    });
    loop.restart();
    loop.poll();  // making the TLS context can take longer than kSlowAnswer, and mustn't count
    if (reaches([&] { return result.has_value(); }, kSlowAnswer)) return std::move(*result);
    until([&] {
      server_loop.poll();
      return result.has_value();
    });
    return std::move(*result);
  }
  std::unique_ptr<RpcClient> connect() {
    for (int tries = 0; tries < kTriesMax; ++tries) {
      auto client = run_with_server(RpcClient::connect(loop.get_executor(), place(), options));
      if (client) return std::move(*client);
    }
    return nullptr;
  }
  std::string place() const { return address(server); }

  asio::io_context server_loop{1};
  RpcServer server{server_loop.get_executor(), server_options()};
  ClientOptions options = client_options(node(9, model::NodeRole::worker));
};

}  // namespace

TEST_CASE_METHOD(SlowServer, "a slow handshake succeeds on a retry, and the next one has to wait") {
  REQUIRE(connect());
  const base::MonoTime now = base::mono_time();
  const auto pause = options.timeouts.of(place()).pause(kHandshake, now);
  CHECK(options.timeouts.of(place()).slack(now) > 2 * kUsual);
  REQUIRE(connect());
  CHECK(base::mono_time() - now >= pause);
}

TEST_CASE_METHOD(SlowServer, "a slow call succeeds on a retry") {
  options.connect_timeout = 1h;  // so that the handshake causes no slack
  const std::unique_ptr<RpcClient> client = connect();
  int tries = 1;
  while (!run_with_server(client->call(Method::heartbeat, "", kUsual)))
    REQUIRE(++tries <= kTriesMax);
  CHECK(tries > 1);
}

TEST_CASE_METHOD(SlowServer, "a machine that doesn't accept gets only the usual time") {
  // The kernel drops the SYNs for a listener whose backlog is full.
  asio::ip::tcp::acceptor full(loop, {asio::ip::address_v4::loopback(), 0});
  full.listen(0);
  asio::ip::tcp::socket waiting(loop);
  waiting.connect(full.local_endpoint());
  const std::string cut_off = "127.0.0.1:" + std::to_string(full.local_endpoint().port());
  Timeouts& timeouts = options.timeouts.of(cut_off);
  timeouts.expired({.kind = kHandshake, .began = {}, .limit = Timeouts::kDoubledMax});
  const base::MonoTime began = base::mono_time();
  CHECK_FALSE(dial_at(cut_off, options));
  CHECK(base::mono_time() - began < Timeouts::kDoubledMax / 4);
}

}  // namespace skep::transport::slow_test
