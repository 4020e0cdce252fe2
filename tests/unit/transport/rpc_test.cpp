// Tests access control and completion of calls and streams, over real TLS on loopback.
// SPDX-License-Identifier: Apache-2.0
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "tests/unit/failure_of.hpp"
#include "tests/unit/transport/world.hpp"

using namespace skep;
using namespace skep::transport;
using std::chrono::milliseconds;

namespace {

constexpr milliseconds kLong{10'000};

// Replies with the caller's identity and the payload.
asio::awaitable<Result<std::string>> echo(Caller caller, std::string payload) {
  const std::string who = caller.identity ? caller.identity->node.str() : "anyone";
  co_return who + " " + payload;
}

// A listening server whose heartbeat echoes, and which counts node 8 as removed.
struct EchoServer : World {
  using Client = std::unique_ptr<RpcClient>;

  EchoServer() {
    server.handle(Method::heartbeat, echo);
    REQUIRE(server.listen("127.0.0.1:0"));
  }
  ServerOptions options_with_removal() {
    ServerOptions options = server_options();
    options.removed = [](model::NodeId id) { return id == model::NodeId{{1, 8}}; };
    return options;
  }
  Result<Client> dial(std::optional<pki::NodeCredentials> who) {
    return dial_at(address(server), client_options(std::move(who)));
  }
  Client connect(uint64_t id, model::NodeRole role = model::NodeRole::worker) {
    return dial(node(id, role)).value();
  }
  Result<std::string> call(const Client& client, Method method, std::string payload = "") {
    return run(client->call(method, std::move(payload), kLong));
  }

  RpcServer server{loop.get_executor(), options_with_removal()};
};

}  // namespace

TEST_CASE_METHOD(EchoServer, "a call delivers the caller's identity and returns the reply") {
  const Client client = connect(9);
  CHECK(client->server()->role == model::NodeRole::manager);
  CHECK(call(client, Method::heartbeat, "hello").value() == model::NodeId{{1, 9}}.str() + " hello");
}

TEST_CASE_METHOD(EchoServer,
                 "without a certificate, worker methods are denied and public ones are allowed") {
  server.handle(Method::get_root, echo);
  const Client client = dial(std::nullopt).value();
  CHECK(failure_of(call(client, Method::heartbeat)).kind == ErrorKind::denied);
  CHECK(call(client, Method::get_root, "x").value() == "anyone x");
}

TEST_CASE_METHOD(
    EchoServer, "a worker is denied manager methods, and unimplemented methods return that error") {
  CHECK(failure_of(call(connect(9), Method::raft)).kind == ErrorKind::denied);
  const Client manager = connect(2, model::NodeRole::manager);
  CHECK(failure_of(call(manager, Method::raft)).kind == ErrorKind::unimplemented);
}

TEST_CASE_METHOD(EchoServer, "a client rejects a server of another cluster") {
  World other;
  const ClientOptions options = other.client_options(other.node(9, model::NodeRole::worker));
  const Error error = failure_of(dial_at(address(server), options));
  CHECK(error.kind == ErrorKind::precondition);
  CHECK_THAT(error.message, Catch::Contains("doesn't belong to this cluster"));
}

TEST_CASE_METHOD(EchoServer, "a worker's certificate is not accepted as a manager's") {
  REQUIRE(server.set_credentials(node(3, model::NodeRole::worker)));
  const Error error = failure_of(dial(node(9, model::NodeRole::worker)));
  CHECK_THAT(error.message, Catch::Contains("it is a worker"));
}

TEST_CASE_METHOD(EchoServer,
                 "a certificate from another root is refused, and the caller gets the reason") {
  // In TLS 1.3 the client learns of the refusal only with the first answer.
  const Client client = dial(World().node(9, model::NodeRole::worker)).value();
  CHECK(failure_of(call(client, Method::heartbeat)).kind == ErrorKind::unauthenticated);
  CHECK(was_logged("handshake with 127.0.0.1 failed"));
}

TEST_CASE_METHOD(EchoServer, "a removed node is refused by its id") {
  const Client kept = connect(9);
  const Error error = failure_of(call(connect(8), Method::heartbeat));
  CHECK(error.kind == ErrorKind::unauthenticated);
  CHECK_THAT(error.message, Catch::Contains("was removed from the cluster"));
  CHECK(call(kept, Method::heartbeat));
}

TEST_CASE_METHOD(EchoServer, "a stream delivers its items in order and then ends") {
  server.handle_stream(
      Method::assignments,
      [](Caller, std::string payload, ItemSink& sink) -> asio::awaitable<Status> {
        for (int i = 0; i < 500; ++i) {
          std::string item(10'000, static_cast<char>('a' + i % 26));  // more than fits the queue
          SKEP_CO_TRY(co_await sink.send(std::move(item)));
        }
        if (payload == "fail") co_return fail(ErrorKind::conflict, "as asked");
        co_return Status{};
      });
  const Client client = connect(9);
  for (const std::string how : {"well", "fail"}) {
    std::string firsts;
    const Status end =
        run(client->open_stream(Method::assignments, how, [&](const std::string& item) {
          firsts += item[0];
          return Status{};
        }));
    CHECK(end.has_value() == (how == "well"));
    if (!end) CHECK(end.error() == Error{ErrorKind::conflict, "as asked"});
    REQUIRE(firsts.size() == 500);
    CHECK(firsts.substr(24, 4) == "yzab");
  }
}

TEST_CASE_METHOD(EchoServer, "a reader can end a stream early, which cancels the handler") {
  bool cancelled = false;
  server.handle_stream(
      Method::session, [&](Caller, std::string, ItemSink& sink) -> asio::awaitable<Status> {
        SKEP_CO_TRY(co_await sink.send("first"));
        asio::steady_timer forever(co_await asio::this_coro::executor);
        forever.expires_at(asio::steady_timer::time_point::max());
        boost::system::error_code code;
        co_await forever.async_wait(asio::redirect_error(asio::use_awaitable, code));
        cancelled = code == asio::error::operation_aborted && sink.closed();
        co_return Status{};
      });
  const Client client = connect(9);
  SECTION("by an error from on_item") {
    const Status end =
        run(client->open_stream(Method::session, "", [](const std::string&) -> Status {
          return fail(ErrorKind::conflict, "enough");
        }));
    CHECK(end.error() == Error{ErrorKind::conflict, "enough"});
  }
  SECTION("by closing the connection") {
    const Status end =
        run(client->open_stream(Method::session, "", [&](const std::string&) -> Status {
          client->close("enough");
          return {};
        }));
    CHECK_FALSE(end);
  }
  until([&] { return cancelled; });
}

TEST_CASE_METHOD(EchoServer, "an unanswered call times out on both sides") {
  bool cancelled = false;
  server.handle(Method::heartbeat,
                [&](Caller, std::string) -> asio::awaitable<Result<std::string>> {
                  co_await wait_for_cancel();
                  cancelled = true;
                  co_return std::string("late");
                });
  const Client client = connect(9);
  const Error error = failure_of(run(client->call(Method::heartbeat, "", milliseconds(50))));
  CHECK(error.kind == ErrorKind::deadline);
  until([&] { return cancelled; });
}

TEST_CASE_METHOD(EchoServer, "a stopping server ends the calls of its clients with that reason") {
  server.handle(Method::heartbeat,
                [&](Caller, std::string) -> asio::awaitable<Result<std::string>> {
                  server.stop();
                  asio::steady_timer forever(co_await asio::this_coro::executor);
                  forever.expires_at(asio::steady_timer::time_point::max());
                  co_await forever.async_wait(asio::use_awaitable);
                  co_return std::string("never");
                });
  const Error error = failure_of(call(connect(9), Method::heartbeat));
  CHECK(error.message == "the peer ended the connection: this manager is stopping");
  settle();
}

TEST_CASE_METHOD(EchoServer, "the error for a busy port or an invalid IP address names it") {
  RpcServer second(loop.get_executor(), server_options());
  CHECK_THAT(failure_of(second.listen(address(server))).message, Catch::Contains(address(server)));
  RpcServer third(loop.get_executor(), server_options());
  CHECK_FALSE(third.listen("somewhere:1"));
}

// One-way messages arrive in order and get no reply. The following call proves that they arrived.
TEST_CASE_METHOD(
    EchoServer,
    "a one-way message is handled without a reply, and its refusal affects nothing else") {
  std::string heard;
  server.handle_promptly(Method::raft, [&](const Caller&, const std::string& payload) {
    heard += payload;
    return payload == "?" ? Result<std::string>(fail(ErrorKind::denied, "not that")) : heard;
  });
  const Client manager = connect(2, model::NodeRole::manager);
  manager->notify(Method::raft, "a");
  manager->notify(Method::raft, "?");
  manager->notify(Method::raft, "b");
  CHECK(call(manager, Method::raft, "c").value() == "a?bc");
  CHECK(failure_of(call(manager, Method::raft, "?")).kind == ErrorKind::denied);
  manager->close("enough");
  manager->notify(Method::raft, "nobody hears this");
}

// A follower may forward the requests of a thousand callers.
TEST_CASE_METHOD(
    EchoServer, "a worker's concurrent calls are bounded, but a manager's scale with its callers") {
  asio::steady_timer gate(loop, asio::steady_timer::time_point::max());
  size_t entered = 0;
  server.handle(Method::heartbeat,
                [&](Caller, std::string) -> asio::awaitable<Result<std::string>> {
                  ++entered;
                  boost::system::error_code opened;
                  co_await gate.async_wait(asio::redirect_error(asio::use_awaitable, opened));
                  co_return std::string("done");
                });
  for (const auto& [role, fits] : {std::pair(model::NodeRole::worker, size_t{256}),
                                   std::pair(model::NodeRole::manager, size_t{1'000})}) {
    const Client client = connect(9, role);
    size_t done = 0;
    size_t refused = 0;
    for (size_t i = 0; i < 1'000; ++i) {
      asio::co_spawn(loop, client->call(Method::heartbeat, "", kLong),
                     [&](std::exception_ptr, Result<std::string> answer) {
                       ++(answer ? done : refused);
                       if (!answer) CHECK(answer.error().kind == ErrorKind::unavailable);
                     });
    }
    until([&] { return entered == fits && refused == 1'000 - fits; });
    gate.cancel();
    until([&] { return done == fits; });
    entered = 0;
  }
}
