// Tests the helper's output with concurrent writers and a slow host.
// SPDX-License-Identifier: Apache-2.0
#include "lib/host/process/output.hpp"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <catch2/catch.hpp>
#include <cstring>
#include <future>
#include <map>
#include <string>
#include <thread>
#include <vector>

#include "lib/host/process/link.hpp"

namespace {

using namespace skep::host;

// Reads frames until the reply with this number arrives, or input stops. Collects the text of log
// lines in `lines`, if given.
std::vector<FrameHead> read_until(int socket, uint64_t number,
                                  std::vector<std::string>* lines = nullptr) {
  FrameReader reader(Side::helper);
  std::vector<FrameHead> heads;
  pollfd waiting{socket, POLLIN, 0};
  while (poll(&waiting, 1, 10'000) == 1) {
    const std::span<char> room = reader.room();
    const ssize_t count = recv(socket, room.data(), std::min<size_t>(room.size(), 10'000), 0);
    if (count <= 0) return heads;
    reader.received(static_cast<size_t>(count));
    Frame frame;
    FrameReader::Next next = FrameReader::Next::more;
    while ((next = reader.next(frame)) == FrameReader::Next::frame) {
      heads.push_back(frame.head);
      if (lines && frame.head.kind == FrameKind::log) lines->emplace_back(frame.rest);
      if (frame.head.kind == FrameKind::reply && frame.head.number == number) return heads;
    }
    REQUIRE(next == FrameReader::Next::more);
  }
  return heads;
}

}  // namespace

TEST_CASE("frames from many threads stay intact and keep per-thread order") {
  std::array<int, 2> sockets{};
  REQUIRE(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets.data()) == 0);
  Output& output = *new Output(sockets[0]);  // its thread runs forever
  constexpr uint64_t kTalkers = 4;
  constexpr int kTurns = 300;
  std::vector<std::thread> threads;
  for (uint64_t talker = 1; talker <= kTalkers; ++talker) {
    threads.emplace_back([&output, talker] {
      // Long enough to cause occasional partial writes.
      const std::string line(static_cast<size_t>(20'000 + 9'000 * talker), 'l');
      for (int turn = 1; turn <= kTurns; ++turn) {
        output.log(talker, turn, line);
        output.send({.kind = FrameKind::item, .code = turn, .number = talker}, {}, "item");
        output.metric("turns", 1, false);
      }
    });
  }
  std::thread last([&] {
    for (std::thread& thread : threads) thread.join();
    output.flush();
    output.send({.kind = FrameKind::reply, .number = 99}, {}, {});
  });
  const std::vector<FrameHead> heads = read_until(sockets[1], 99);
  last.join();
  std::map<uint64_t, int32_t> items;
  int64_t counted = 0;
  for (const FrameHead& head : heads) {
    if (head.kind == FrameKind::metric) counted += head.value;
    if (head.kind == FrameKind::item) CHECK(head.code == ++items[head.number]);
    // A line may be dropped. If it arrives, it must precede the same iteration's item.
    if (head.kind == FrameKind::log && head.number != 0) {
      CHECK(head.code == items[head.number] + 1);
    }
  }
  for (uint64_t talker = 1; talker <= kTalkers; ++talker) CHECK(items[talker] == kTurns);
  CHECK(counted == kTalkers * kTurns);
  close(sockets[1]);
}

// Regression: with a full backlog, the notice about dropped lines was itself dropped, with its
// count.
TEST_CASE("log lines that the host doesn't read in time are dropped and counted") {
  std::array<int, 2> sockets{};
  REQUIRE(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets.data()) == 0);
  Output& output = *new Output(sockets[0]);  // its thread runs forever
  constexpr size_t kLines = 100'000;         // more than the socket and the backlog hold
  for (size_t i = 0; i < kLines; ++i) output.log(1, SKEP_LOG_INFO, "line");
  std::thread last([&] {
    output.flush();
    output.send({.kind = FrameKind::reply, .number = 99}, {}, {});
  });
  std::vector<std::string> lines;
  read_until(sockets[1], 99, &lines);
  last.join();
  size_t accounted = 0;
  for (const std::string& line : lines) accounted += line == "line" ? 1 : std::stoul(line);
  CHECK(lines.size() < kLines);
  CHECK(accounted == kLines);
  close(sockets[1]);
}

TEST_CASE("a call stays in flight until its reply is written, so shutdown does not lose it") {
  std::array<int, 2> sockets{};
  REQUIRE(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets.data()) == 0);
  Output output(sockets[0]);  // replies alone start no thread
  HostLink link(output, SKEP_LOG_INFO);
  link.begin(1, kNoDeadline);
  // More than the socket buffer holds.
  std::thread driver([&link] { link.completed(1, SKEP_OK, std::string(8u << 20, 'r'), {}); });
  while (!link.cancelled(1)) std::this_thread::yield();  // it is no longer known
  std::future<void> idle = std::async(std::launch::async, [&link] { link.wait_until_idle(); });
  CHECK(idle.wait_for(std::chrono::milliseconds(100)) == std::future_status::timeout);
  const std::vector<FrameHead> heads = read_until(sockets[1], 1);
  driver.join();
  idle.wait();
  REQUIRE(heads.size() == 1);
  CHECK(heads.front().second == 8u << 20);
  close(sockets[0]);
  close(sockets[1]);
}
