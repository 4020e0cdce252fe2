// Tests the rules of a tunnel's two ends: windows, half-close, and what a peer can't do.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/transport/tunnel.hpp"

#include "daemon/transport/node_rpc.pb.h"
#include "tests/unit/transport/world.hpp"

namespace skep::transport {
namespace {

struct TunnelWorld : World {
  // All bytes, then "." for a proper end, or else the error.
  std::string read_to_end(Tunnel& tunnel) {
    std::string all;
    while (true) {
      const Result<std::optional<std::string>> piece = run(tunnel.read());
      if (!piece) return all + piece.error().message;
      if (!*piece) return all + ".";
      all += **piece;
    }
  }

  std::pair<OwnedTunnel, OwnedTunnel> ends = local_tunnel(loop.get_executor());
  Tunnel& one = *ends.first;
  Tunnel& other = *ends.second;
};

}  // namespace

// Classic Swarm lost the end of the input over TLS (classicswarm 1430).
TEST_CASE_METHOD(TunnelWorld, "an end that has finished writing still reads") {
  REQUIRE(run(one.write("question")));
  one.end_output();
  CHECK(read_to_end(other) == "question.");
  REQUIRE(run(other.write("answer")));
  other.end_output();
  other.close();
  CHECK(read_to_end(one) == "answer.");
}

TEST_CASE_METHOD(TunnelWorld,
                 "a closed tunnel delivers what was written, and then isn't a proper end") {
  REQUIRE(run(one.write("half")));
  one.close();
  CHECK(read_to_end(other) == "halfthe connection was closed at the other end");
  CHECK_FALSE(run(other.write("more")));
}

TEST_CASE_METHOD(TunnelWorld, "a writer waits for its reader, or for the reader's close") {
  std::string much;
  for (size_t i = 0; much.size() < 3 * Tunnel::kWindowBytes; ++i) much += std::to_string(i);
  std::optional<Status> written;
  asio::co_spawn(loop, one.write(much), [&](std::exception_ptr, Status status) {
    written = std::move(status);
    one.end_output();
  });
  settle();
  REQUIRE_FALSE(written.has_value());
  SECTION("it reads") {
    const bool same = read_to_end(other) == much + ".";
    CHECK(same);
  }
  SECTION("it closes") {
    other.close();
    until([&] { return written.has_value(); });
    CHECK_FALSE(written->has_value());
  }
}

TEST_CASE_METHOD(TunnelWorld, "a peer that breaks the window loses the tunnel") {
  rpc::TunnelMessage message;
  SECTION("by sending too much") {
    const size_t window = GENERATE(size_t{Tunnel::kFirstWindowBytes}, size_t{Tunnel::kWindowBytes});
    one.widen(window);
    settle();
    message.set_data(std::string(window / 4, 'x'));
    for (int quarter = 0; quarter < 4; ++quarter) {
      REQUIRE(one.receive(message));
    }
    message.set_data("x");
  }
  SECTION("by granting too much") {
    message.set_credit(Tunnel::kWindowBytes - Tunnel::kFirstWindowBytes + 1);
  }
  CHECK_FALSE(one.receive(message));
  CHECK_FALSE(run(one.write("x")));
}

}  // namespace skep::transport
