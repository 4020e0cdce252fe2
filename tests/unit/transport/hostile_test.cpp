// Tests that protocol violations are rejected and logged, and close only the offender's connection.
// SPDX-License-Identifier: Apache-2.0
#include <boost/asio/connect.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include "daemon/transport/frame_reader.hpp"
#include "daemon/transport/tls.hpp"
#include "tests/unit/failure_of.hpp"
#include "tests/unit/transport/world.hpp"

using namespace skep;
using namespace skep::transport;
using asio::ip::tcp;

namespace {

struct Heard {
  std::string bytes;
  bool ended = false;
};

// Handshakes as `who` and sends the bytes. Then reads until the server closes, or hangs up.
asio::awaitable<Heard> speak(World& world, uint16_t port, std::optional<pki::NodeCredentials> who,
                             std::string bytes, bool hang_up) {
  const pki::NodeCredentials* credentials = who ? &*who : nullptr;
  const TlsContext context = *client_context(world.root.certificate_pem, credentials);
  TlsStream stream(world.loop, *context);
  const tcp::endpoint there(asio::ip::address_v4::loopback(), port);
  co_await stream.next_layer().async_connect(there, asio::use_awaitable);
  co_await stream.async_handshake(asio::ssl::stream_base::client, asio::use_awaitable);
  boost::system::error_code code;
  co_await asio::async_write(stream, asio::buffer(bytes),
                             asio::redirect_error(asio::use_awaitable, code));
  Heard heard;
  if (hang_up) {
    stream.next_layer().close();
    co_return heard;
  }
  std::string chunk(4096, '\0');
  while (true) {
    const size_t got = co_await stream.async_read_some(
        asio::buffer(chunk), asio::redirect_error(asio::use_awaitable, code));
    if (code) break;
    heard.bytes.append(chunk, 0, got);
  }
  heard.ended = true;
  co_return heard;
}

// The Goodbye's message, or "" if the last frame wasn't one.
std::string goodbye_of(const std::string& bytes) {
  FrameReader reader(kFrameBytesMax);
  reader.feed(bytes);
  std::string sentence;
  while (true) {
    const Result<std::optional<rpc::Frame>> frame = reader.next();
    if (!frame || !*frame) return sentence;
    sentence = (*frame)->has_goodbye() ? (*frame)->goodbye().failure().sentence() : "";
  }
}

struct Fixture {
  World world;
  RpcServer server{world.loop.get_executor(), world.server_options()};
  pki::NodeCredentials worker = world.node(9, model::NodeRole::worker);
  Fixture() {
    server.handle_promptly(Method::heartbeat, [](const Caller&, std::string text) { return text; });
    REQUIRE(server.listen("127.0.0.1:0"));
  }
  Heard send(std::string bytes, bool hang_up = false) {
    return world.run(speak(world, server.port(), worker, std::move(bytes), hang_up));
  }
  // The server still serves others.
  void check_still_serving() {
    auto client = world.dial_at(world.address(server), world.client_options(worker));
    REQUIRE(client);
    CHECK(world.run((*client)->call(Method::heartbeat, "x", std::chrono::seconds(10))) == "x");
  }
};

}  // namespace

TEST_CASE_METHOD(Fixture, "an oversized frame ends the connection, with the reason on both sides") {
  const Heard heard = send(std::string("\x7f\xff\xff\xff", 4) + "and the beginning of it");
  CHECK(heard.ended);
  CHECK_THAT(goodbye_of(heard.bytes), Catch::Contains("is over the limit"));
  world.until([&] { return world.was_logged("is over the limit"); });
  check_still_serving();
}

TEST_CASE_METHOD(Fixture, "an unauthenticated peer's frames have a smaller limit") {
  const std::string length("\x00\x02\x00\x00", 4);  // 128 KiB
  const Heard stranger = world.run(speak(world, server.port(), std::nullopt, length, false));
  CHECK_THAT(goodbye_of(stranger.bytes), Catch::Contains("is over the limit of 66560"));
}

TEST_CASE_METHOD(Fixture, "garbage ends the connection, with the reason on both sides") {
  const Heard heard = send(std::string("\0\0\0\5", 4) + "\xff\xff\xff\xff\xff");
  CHECK(goodbye_of(heard.bytes) == "what arrived isn't a frame of this protocol");
  world.until([&] { return world.was_logged("isn't a frame of this protocol"); });
  check_still_serving();
}

TEST_CASE_METHOD(Fixture, "a disconnect in the middle of a frame is reported") {
  rpc::Frame frame;
  frame.set_stream(1);
  frame.mutable_request()->set_payload("some bytes that don't all arrive");
  send(frame_bytes(frame).substr(0, 12), true);
  world.until([&] { return world.was_logged("cut in the middle of a frame"); });
  check_still_serving();
}

TEST_CASE_METHOD(
    Fixture,
    "an unknown method, version or cluster, or an oversized request, gets a specific error") {
  rpc::Frame frame;
  frame.set_stream(1);
  rpc::Request* request = frame.mutable_request();
  request->set_protocol_version(kProtocolVersion);
  request->set_method(static_cast<uint32_t>(Method::heartbeat));
  std::string expected;
  SECTION("method") {
    request->set_method(70'000);
    expected = "unknown method 70000";
  }
  SECTION("version") {
    request->set_protocol_version(kProtocolVersion + 2);
    expected = "isn't spoken here";
  }
  SECTION("cluster") {
    request->set_cluster(std::string(16, 'z'));
    expected = "this node belongs to another cluster";
  }
  SECTION("size") {
    request->set_payload(std::string(70'000, 'x'));
    expected = "over the limit of 65536";
  }
  // A second, invalid frame makes the server disconnect, which ends the read.
  rpc::Frame wrong;
  wrong.mutable_end();
  const Heard heard = send(frame_bytes(frame) + frame_bytes(wrong));
  FrameReader reader(kFrameBytesMax);
  reader.feed(heard.bytes);
  const Result<std::optional<rpc::Frame>> first = reader.next();
  REQUIRE(first);
  REQUIRE(*first);
  // The refusal may be overtaken by the Goodbye, which drops what is queued; the log has both.
  world.until([&] { return world.was_logged(expected); });
  CHECK(goodbye_of(heard.bytes) == "a frame that only the accepting side may send");
}

TEST_CASE("a server that doesn't speak TLS is not a manager") {
  World world;
  tcp::acceptor plain(world.loop, tcp::endpoint(asio::ip::address_v4::loopback(), 0));
  plain.async_accept([](boost::system::error_code code, tcp::socket socket) {
    if (!code)
      asio::write(socket, asio::buffer(std::string("HTTP/1.1 400 Bad Request\r\n\r\n")), code);
  });
  const std::string address = "127.0.0.1:" + std::to_string(plain.local_endpoint().port());
  const Error error = failure_of(world.dial_at(address, world.client_options(std::nullopt)));
  CHECK_THAT(error.message, Catch::Contains(address + ": it is not a skep manager"));
}

TEST_CASE("a server that accepts and stays silent times out") {
  World world;
  tcp::acceptor silent(world.loop, tcp::endpoint(asio::ip::address_v4::loopback(), 0));
  ClientOptions options = world.client_options(std::nullopt);
  options.connect_timeout = std::chrono::milliseconds(100);
  const std::string address = "127.0.0.1:" + std::to_string(silent.local_endpoint().port());
  const Error error = failure_of(world.dial_at(address, std::move(options)));
  CHECK_THAT(error.message, Catch::Contains("no answer in time"));
}

TEST_CASE_METHOD(Fixture, "a peer's Goodbye can't forge a log line") {
  rpc::Frame frame;
  frame.mutable_goodbye()->mutable_failure()->set_sentence("bye\n[raft] forged\x1b[2J");
  send(frame_bytes(frame));
  world.until([&] { return world.was_logged("bye"); });
  CHECK(world.was_logged(R"(bye\n[raft] forged\x1b[2J)"));
}
