// Tests the streams of logs and exec: their frames, and the copying over a hijacked connection.
// SPDX-License-Identifier: Apache-2.0
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include <catch2/catch.hpp>
#include <string>
#include <thread>

#include "cli/client/connection.hpp"
#include "cli/client/daemon.hpp"
#include "cli/client/framed_stream.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/sockets.hpp"
#include "tests/unit/temporary_folder.hpp"

using namespace skep::cli;

namespace {

std::string frame(char stream, std::string_view payload) {
  std::string out = {stream, 0, 0, 0, 0, 0, 0, static_cast<char>(payload.size())};
  return out.append(payload);
}

}  // namespace

TEST_CASE("payloads reach their streams wherever the input is split") {
  const std::string bytes = frame(1, "out\n") + frame(2, "err\n") + frame(1, "") + frame(1, "end");
  for (size_t cut = 0; cut <= bytes.size(); ++cut) {
    std::string out;
    std::string err;
    FramedStream frames;
    const auto sink = [&](OutputStream stream, std::string_view payload) {
      (stream == OutputStream::standard_error ? err : out) += payload;
    };
    REQUIRE(frames.feed(bytes.substr(0, cut), sink));
    REQUIRE(frames.feed(bytes.substr(cut), sink));
    CHECK(out == "out\nend");
    CHECK(err == "err\n");
    CHECK(frames.at_boundary());
  }
}

TEST_CASE("a malformed stream is rejected, and the daemon's error is passed on") {
  const auto sink = [](OutputStream, std::string_view) {};
  CHECK_FALSE(FramedStream().feed("HTTP/1.1 200 OK", sink));
  const auto status = FramedStream().feed(frame(3, "no such node"), sink);
  REQUIRE_FALSE(status);
  CHECK(status.error().message == "Error response from daemon: no such node");
}

namespace {

constexpr size_t kMuch = 4 << 20;  // more than sockets hold

}  // namespace

// Regression: each side waited for the other to read.
TEST_CASE("a program that writes a lot before reading does not deadlock") {
  const skep::testing::TemporaryFolder folder;
  const int listener =
      skep::os::must(skep::os::listen_unix(folder.file("d.sock"), SOCK_STREAM)).release();
  size_t heard = 0;
  std::thread daemon([&] {
    const int client = accept(listener, nullptr, nullptr);
    const timeval timeout{5, 0};
    setsockopt(client, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    std::string bytes(64 << 10, '\0');
    recv(client, bytes.data(), bytes.size(), 0);  // the request: its head and body come at once
    const std::string answer = "HTTP/1.1 101 UPGRADED\r\n\r\n" + std::string(kMuch, 'o');
    if (send(client, answer.data(), answer.size(), MSG_NOSIGNAL) ==
        static_cast<ssize_t>(answer.size())) {
      for (ssize_t got = 1; got > 0; heard += static_cast<size_t>(got)) {
        got = recv(client, bytes.data(), bytes.size(), 0);
      }
    }
    close(client);
  });
  const skep::Descriptor input = skep::os::must(skep::os::memory_file(std::string(kMuch, 'i')));

  auto connection = hijack(skep::cli::Daemon{folder.file("d.sock")}, "/exec", "{}");
  REQUIRE(connection.has_value());
  size_t output = 0;
  skep::cli::Connection::Pump pump;
  pump.input_file = input.get();
  pump.on_output = [&](std::string_view bytes) {
    output += bytes.size();
    return skep::Status();
  };
  const skep::Status ended = connection->run(pump);
  daemon.join();
  close(listener);
  CHECK(ended.has_value());
  CHECK(output == kMuch);
  CHECK(heard == kMuch);
}
