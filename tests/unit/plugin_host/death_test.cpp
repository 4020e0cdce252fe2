// Tests that a helper process dies with its host, by two mechanisms, but not with one of the host's
// threads.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <optional>
#include <string>
#include <thread>

#include "lib/host/spawner.hpp"
#include "lib/host/wire.hpp"
#include "sdk/os/process.hpp"
#include "tests/unit/plugin_host/helper_driver.hpp"

namespace {

using skep::Result;
using skep::host::CheckedFile;
using skep::host::Child;
using skep::host::FrameHead;
using skep::host::FrameKind;
using skep::host::FramePieces;
using skep::test::fake_plugin;
using skep::test::HelperDriver;

// A helper whose socket this test drives directly.
struct Bare {
  std::array<int, 2> sockets{};
  std::array<int, 2> output{};
  std::optional<Child> child;

  Bare() {
    REQUIRE(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets.data()) == 0);
    REQUIRE(pipe2(output.data(), O_CLOEXEC) == 0);
  }
  ~Bare() {
    for (const int descriptor : {sockets[0], sockets[1], output[0], output[1]}) {
      if (descriptor >= 0) close(descriptor);
    }
  }
  Bare(const Bare&) = delete;
  Bare& operator=(const Bare&) = delete;

  void spawn(Result<Child> (*how)(const skep::host::ChildPlan&)) {
    Result<CheckedFile> file = CheckedFile::open(fake_plugin("fake-crashes"), std::nullopt);
    REQUIRE(file);
    Result<Child> made =
        how({SKEP_TEST_PLUGIN_HOST, "bare", sockets[1], file->descriptor(), output[1]});
    REQUIRE(made);
    child = *made;
    close(std::exchange(sockets[1], -1));
    skep::host::Hello hello;
    hello.name = "bare";
    hello.path = file->path();
    hello.identity = skep::host::read_note(*file).value();
    send(FrameKind::hello, {}, to_body(hello));
    // Wait for the helper's first frame, `ready`.
    std::array<char, 8> byte{};
    REQUIRE(recv(sockets[0], byte.data(), byte.size(), 0) == 8);
  }
  void send(FrameKind kind, std::string_view interface, std::string_view rest, int32_t code = 0) {
    FramePieces pieces(FrameHead{.kind = kind, .code = code, .number = 1}, interface, {}, rest);
    REQUIRE(pieces.send_some(sockets[0]) == FramePieces::Sent::all);
  }
  void hang() {
    send(FrameKind::call, SKEP_TEST_CRASHES, "\"hang\"",
         static_cast<int32_t>(offsetof(skep_test_crashes, misbehave)));
  }
  // Waits for the helper to exit.
  siginfo_t end() {
    siginfo_t info{};
    pollfd waiting{child->pidfd, POLLIN, 0};
    CHECK(poll(&waiting, 1, 10'000) == 1);
    REQUIRE(waitid(P_PIDFD, static_cast<id_t>(child->pidfd), &info, WEXITED | WNOHANG) == 0);
    close(child->pidfd);
    return info;
  }
};

}  // namespace

TEST_CASE("a helper dies with its spawning thread, so that thread must be permanent") {
  Bare helper;
  std::thread shortlived([&] { helper.spawn(&skep::host::spawn_child_here); });
  shortlived.join();
  const siginfo_t end = helper.end();
  CHECK(end.si_code == CLD_KILLED);
  CHECK(end.si_status == SIGKILL);
}

TEST_CASE("a helper spawned from a short-lived thread lives on") {
  std::unique_ptr<HelperDriver> driver;
  std::thread shortlived([&] { driver = std::make_unique<HelperDriver>("fake-crashes"); });
  shortlived.join();
  driver->until_ready();
  CHECK(driver->lives());
}

TEST_CASE("a helper kills its process group when its socket closes, even if its driver hangs") {
  for (const bool hung : {false, true}) {
    Bare helper;
    helper.spawn(&skep::host::spawn_child);
    if (hung) helper.hang();
    close(std::exchange(helper.sockets[0], -1));
    const siginfo_t end = helper.end();
    CHECK(end.si_code == CLD_KILLED);
    CHECK(end.si_status == SIGKILL);
  }
}

TEST_CASE("a helper that receives garbage reports it and exits") {
  Bare helper;
  helper.spawn(&skep::host::spawn_child);
  helper.send(FrameKind::reply, {}, "that is for the helper to say");
  const siginfo_t end = helper.end();
  CHECK(end.si_code == CLD_EXITED);
  CHECK(end.si_status == 4);
}

TEST_CASE("killing a host kills its helper, even a hanging one") {
  for (const char* way : {"", "hang", "spin"}) {
    INFO(way);
    std::array<int, 2> output{};
    REQUIRE(pipe2(output.data(), O_CLOEXEC) == 0);
    skep::os::Child host = skep::os::must(
        skep::os::spawn({.arguments = {SKEP_TEST_SMALL_HOST, fake_plugin("fake-crashes"), way},
                         .output = output[1]}));
    close(output[1]);
    std::array<char, 32> text{};
    pollfd waiting{output[0], POLLIN, 0};
    CHECK(poll(&waiting, 1, 10'000) == 1);
    REQUIRE(read(output[0], text.data(), text.size() - 1) > 0);
    close(output[0]);
    const pid_t helper = std::stoi(text.data());
    // A pidfd becomes readable when its process dies. Init may reap an orphan seconds later.
    pollfd death{static_cast<int>(syscall(SYS_pidfd_open, helper, 0)), POLLIN, 0};
    REQUIRE(death.fd >= 0);
    CHECK(poll(&death, 1, 0) == 0);
    host.kill();
    host.wait();
    CHECK(poll(&death, 1, static_cast<int>(skep::test::kTimeout.count())) == 1);
    close(death.fd);
  }
}
