// Tests every driver fault in a helper process. After each, the host survives, the call completes
// in time, and the same or a new helper serves.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <csignal>

#include "tests/unit/plugin_host/helper_driver.hpp"
#include "tests/unit/skip.hpp"

namespace {

using skep::test::End;
using skep::test::ReadyDriver;
using std::chrono::milliseconds;
using std::chrono::steady_clock;

struct Row {
  const char* way;
  const char* end;  // how the call ends: what lost() or the error says
};

// Faults that kill the process, and what lost() reports.
const Row deadly[] = {
    {"throw_in_thread", "killed by signal 6 (Aborted)"},
    {"abort", "killed by signal 6 (Aborted)"},
    {"null_write", "killed by signal 11 (Segmentation fault)"},
    {"stack_overflow", "killed by signal 11 (Segmentation fault)"},
    {"exit", "exited with code 0"},
    {"garbage", "broke the protocol with its host and was killed"},
    {"gigabyte", "broke the protocol with its host and was killed"},
    {"forge", "broke the protocol with its host and was killed"},
    {"forge_status", "broke the protocol with its host and was killed"},
    {"forge_ready", "broke the protocol with its host and was killed"},
    {"forge_log", "broke the protocol with its host and was killed"},
    {"fork", "killed by signal 6 (Aborted)"},
};

// Faults that the host turns into errors and survives.
const Row survived[] = {
    {"throw", "the driver threw an exception: over the wall"},
    {"throw_int", "the driver threw something that is not a std::exception"},
    {"bad_utf8", "the driver gave a reply that is not UTF-8"},
    {"too_much", "the driver gave a reply of 67108865 bytes, over the limit of 67108864"},
    {"end_nonsense", "the driver completed with status 77, which is not a final status (what?)"},
    {"return_nonsense", "the driver returned status 77, which is not a valid status"},
};

std::string quoted(const char* way) {
  return "\"" + std::string(way) + "\"";
}

}  // namespace

TEST_CASE("a driver's exit is detected in time, and the next helper serves") {
  for (const Row& row : deadly) {
    INFO(row.way);
    ReadyDriver driver("fake-crashes");
    const auto start = steady_clock::now();
    const End end = driver.misbehave(row.way);
    CHECK(end.status == SKEP_E_PLUGIN_LOST);
    CHECK(driver.how_lost() == row.end);
    // 10 ms is the goal, which ./dev bench plugin_call measures; a test machine may be busy.
    CHECK(driver.lost_at - start < milliseconds(3000));
    ReadyDriver next("fake-crashes");
    CHECK(next.lives());
  }
}

// Cycles through the operations until each fault was tried on each kind, and each operation at
// least once.
TEST_CASE("faults have the same outcome for every kind of driver", "[endurance]") {
  for (const skep::host::Interface& interface : skep::host::interfaces()) {
    if (interface.kind == "base") continue;
    const size_t turns = std::max(std::size(deadly), interface.operations.size());
    for (size_t turn = 0; turn < turns; ++turn) {
      const skep::host::Operation& operation =
          interface.operations[turn % interface.operations.size()];
      const Row& row = deadly[turn % std::size(deadly)];
      INFO(interface.id << " " << operation.name << ": " << row.way);
      ReadyDriver driver("fake-crashes");
      const Row& gentle = survived[turn % std::size(survived)];
      const End end = driver.end_of(driver.begin(operation, quoted(gentle.way), "key"));
      CHECK(end.error == gentle.end);
      const uint64_t hung = driver.begin(operation, quoted("hang"), "another");
      const End lost = driver.end_of(driver.begin(operation, quoted(row.way), "key"));
      CHECK(lost.status == SKEP_E_PLUGIN_LOST);
      CHECK(driver.how_lost() == row.end);
      CHECK_FALSE(driver.ends.contains(hung));
    }
    ReadyDriver spinning("fake-crashes");
    spinning.begin(interface.operations.front(), quoted("spin"), "key");
    spinning.begin(interface.operations.back(), quoted("hang"), "another");
    CHECK(spinning.lives());
    spinning.helper->kill();
    CHECK(spinning.how_lost() == "killed by signal 9 (Killed)");
  }
}

TEST_CASE("a recoverable fault becomes the call's error, and the helper keeps serving") {
  for (const Row& row : survived) {
    INFO(row.way);
    ReadyDriver driver("fake-crashes");
    const End end = driver.misbehave(row.way);
    CHECK(end.status == SKEP_E_INTERNAL);
    CHECK(end.error == row.end);
    CHECK(driver.lives());
    CHECK(driver.told("plugin misbehaving: "));
  }
}

TEST_CASE("a helper's memory has a limit, which the programs that it runs don't inherit") {
#ifdef SKEP_SANITIZED
  skep::testing::skip("a helper's memory isn't watched under a sanitizer");
#endif
  for (const Row& row : {Row{"memory_bomb", "used more memory than its limits.memory allows"},
                         Row{"run_program", "exited with code 0"}}) {
    ReadyDriver driver("fake-crashes", {.limits = {.memory_bytes = skep::host::kMemoryMin}});
    CHECK(driver.misbehave(row.way).status == SKEP_E_PLUGIN_LOST);
    CHECK(driver.how_lost() == row.end);
  }
}

TEST_CASE("an invalid completion is detected in the helper and logged") {
  ReadyDriver driver("fake-crashes");
  CHECK(driver.misbehave("twice").reply == "\"first\"");
  CHECK(driver.step_until([&] { return driver.told("operation 1 was completed more than once"); }));
  CHECK(driver.misbehave("after_return").status == SKEP_E_BUSY);
  CHECK(driver.step_until([&] { return driver.told("operation 2 was completed more than once"); }));
  CHECK(driver.misbehave("unknown").reply == "{}");
  CHECK(driver.told("operation 3735928559 was completed more than once, or was never started"));
  CHECK(driver.misbehave("forge_item").reply == "{}");
  CHECK(driver.told("operation 99 emitted an item after it had ended"));
  CHECK(driver.misbehave("elsewhere").reply == "\"from another thread\"");
  CHECK(driver.lives());
  CHECK_FALSE(driver.is_lost);
}

TEST_CASE("a call that hangs or spins blocks no other, and a kill ends it") {
  for (const char* way : {"hang", "spin"}) {
    INFO(way);
    ReadyDriver driver("fake-crashes");
    const uint64_t stuck = driver.begin(CRASHES(misbehave), "\"" + std::string(way) + "\"");
    CHECK(driver.lives());
    CHECK_FALSE(driver.ends.contains(stuck));
    driver.helper->kill();
    CHECK(driver.how_lost() == "killed by signal 9 (Killed)");
  }
}

TEST_CASE("with every thread hung in the driver, calls queue and control frames get through") {
  ReadyDriver driver("fake-crashes");
  const uint64_t stream = driver.begin(CRASHES(misbehave), "\"emit_without_end\"");
  REQUIRE(driver.step_until([&] { return driver.item_count > 0; }));
  // 32 run at most: the stream, 31 of these, and the others queue.
  for (int count = 0; count < 40; ++count) driver.begin(CRASHES(misbehave), "\"hang\"");
  const uint64_t queued = driver.begin(CRASHES(echo), "1");
  CHECK_FALSE(driver.step_until([&] { return driver.ends.contains(queued); }, milliseconds(200)));
  driver.helper->cancel(stream);
  CHECK(driver.end_of(stream).status == SKEP_E_CANCELLED);
  // The shutdown request is read too. It waits for the hanging calls until the host gives up.
  driver.helper->end();
  CHECK_FALSE(driver.step_until([&] { return driver.is_lost; }, milliseconds(200)));
  driver.helper->kill();
  CHECK(driver.how_lost() == "killed by signal 9 (Killed)");
}

TEST_CASE("a driver that closes the host's socket is lost with the next frame") {
  ReadyDriver driver("fake-crashes");
  const uint64_t stuck = driver.begin(CRASHES(misbehave), "\"close_socket\"");
  // A read in progress continues until data arrives, so one call may not be enough.
  const auto until = steady_clock::now() + skep::test::kTimeout;
  while (!driver.is_lost && steady_clock::now() < until) {
    driver.begin(CRASHES(echo), "1");
    driver.step_until([&] { return driver.is_lost; }, milliseconds(50));
  }
  // The helper exits by itself, unless the host times out first.
  CHECK((driver.how_lost() == "exited with code 3" ||
         driver.how == "closed its connection to its host and was killed"));
  CHECK_FALSE(driver.ends.contains(stuck));
  REQUIRE_FALSE(driver.output.empty());
  CHECK(driver.output.back() ==
        "skep-plugin-host: the driver has closed descriptor 3, which is not its own");
}

TEST_CASE("a driver that prints endlessly is throttled and keeps serving") {
  ReadyDriver driver("fake-crashes");
  driver.begin(CRASHES(misbehave), "\"print_without_end\"");
  REQUIRE(driver.step_until([&] { return driver.printed_count > 1000; }));
  CHECK(driver.lives());
  CHECK(driver.step_until([&] {
    return std::any_of(driver.output.begin(), driver.output.end(), [](const std::string& line) {
      return line.find("further lines were dropped") != std::string::npos;
    });
  }));
}

TEST_CASE("a driver that logs endlessly keeps serving") {
  ReadyDriver driver("fake-crashes");
  for (int count = 0; count < 3; ++count) {
    driver.begin(CRASHES(misbehave), "\"log_without_end\"");
  }
  REQUIRE(driver.step_until([&] { return driver.log_count > 5000; }));
  // Provoke partially written log lines, with replies queued behind them.
  const std::string document(20'000, 'd');
  for (int count = 0; count < 200; ++count) driver.begin(CRASHES(echo), document);
  REQUIRE(driver.step_until([&] { return driver.is_lost || driver.ends.size() == 200; }));
  CHECK(driver.ends[driver.last].reply == document);
  for (const uint64_t stream : {1, 2, 3}) driver.helper->cancel(stream);
  CHECK(driver.end_of(1).status == SKEP_E_CANCELLED);
}
