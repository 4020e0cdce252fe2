// Tests a well-behaved out-of-process driver: calls, ordering, streams, limits and shutdown.
// SPDX-License-Identifier: Apache-2.0
#include "lib/host/helper.hpp"

#include <sys/stat.h>

#include <array>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <set>

#include "lib/host/spawner.hpp"
#include "sdk/os/files.hpp"
#include "tests/unit/plugin_host/helper_driver.hpp"
#include "tests/unit/runner.hpp"
#include "tests/unit/temporary_folder.hpp"

namespace {

using skep::host::Effect;
using skep::os::read_or_empty;
using skep::test::End;
using skep::test::fake_plugin;
using skep::test::HelperDriver;
using skep::test::ReadyDriver;
using skep::test::settled;
using std::chrono::milliseconds;

// Includes zombies, and the children of all threads.
bool has_children() {
  for (const auto& task : std::filesystem::directory_iterator("/proc/self/task")) {
    if (!read_or_empty(task.path() / "children").empty()) return true;
  }
  return false;
}

size_t open_descriptors() {
  return static_cast<size_t>(
      std::distance(std::filesystem::directory_iterator("/proc/self/fd"), {}));
}

// Whether the text occurs anywhere in the process's own memory.
bool holds(pid_t process, const std::string& text) {
  const std::string folder = "/proc/" + std::to_string(process);
  std::ifstream maps(folder + "/maps");
  std::ifstream memory(folder + "/mem", std::ios::binary);
  REQUIRE(memory);
  for (std::string line; std::getline(maps, line);) {
    uint64_t begin = 0;
    uint64_t end = 0;
    std::array<char, 5> mode{};
    if (std::sscanf(line.c_str(), "%lx-%lx %4s", &begin, &end, mode.data()) != 3) continue;
    if (std::string_view(mode.data()) != "rw-p") continue;
    if (end - begin > uint64_t{1} << 30) continue;  // sanitizer memory, which holds no text
    std::string part(end - begin, '\0');
    memory.clear();
    memory.seekg(static_cast<std::streamoff>(begin));
    memory.read(part.data(), static_cast<std::streamsize>(part.size()));
    if (part.find(text) != std::string::npos) return true;
  }
  return false;
}

}  // namespace

TEST_CASE("a helper lists its driver's operations and replies both inline and later") {
  ReadyDriver driver("fake-behaviour");
  std::set<std::string> names;
  for (const auto* operation : driver.present) names.emplace(operation->name);
  CHECK(names == std::set<std::string>{"configure", "probe"});
  CHECK(driver.config_schema == "{}");
  CHECK(driver.end_of(driver.begin(BEHAVIOUR(echo), "{\"a\":1}")).reply == "{\"a\":1}");
  CHECK(driver.end_of(driver.begin(BEHAVIOUR(echo_later), "[2]")).reply == "[2]");
  CHECK(driver.end_of(driver.begin(BEHAVIOUR(fails), "{}")).status == SKEP_E_BUSY);
  const auto probe = SKEP_OPERATION(SKEP_BASE_1, skep_base_1, probe);
  CHECK(driver.end_of(driver.begin(probe, "{}")).reply.find("warming up") != std::string::npos);
  const auto restore = SKEP_OPERATION(SKEP_BASE_1, skep_base_1, restore);
  const End absent = driver.end_of(driver.begin(restore, "{}"));
  CHECK(absent.status == SKEP_E_UNIMPLEMENTED);
  CHECK(absent.error == "driver fake-behaviour lacks the operation restore");
}

TEST_CASE("documents of every size arrive whole, both ways") {
  ReadyDriver driver("fake-crashes");
  for (const size_t size : {size_t{0}, size_t{1}, size_t{65536}, size_t{SKEP_REQUEST_MAX}}) {
    const std::string document(size, 'd');
    CHECK(driver.end_of(driver.begin(CRASHES(echo), document)).reply == document);
  }
  CHECK(driver.misbehave("much").reply == std::string(size_t{8} << 20, 'x'));
  const std::string large(SKEP_REQUEST_MAX + 1, 'd');
  CHECK(driver.end_of(driver.begin(CRASHES(echo), large)).status == SKEP_E_INVALID);
}

TEST_CASE("a helper wipes a request and its secrets after the call") {
  ReadyDriver driver("fake-crashes");
  const std::string secret = "secret-" + std::to_string(getpid());
  CHECK(holds(driver.helper->pid(), "fake-crashes"));  // the search works
  // One size fits the usual buffer and one doesn't. The secret is far from both ends, which a copy
  // leaves in registers.
  for (const size_t size : {size_t{2'000}, size_t{100'000}}) {
    const std::string padding(size, 'p');
    const std::string request = "[\"" + padding + "\", \"" + secret + "\", \"" + padding + "\"]";
    CHECK(driver.end_of(driver.begin(CRASHES(echo), request)).reply == request);
    // The reply may arrive before the call's thread is done with the request.
    CHECK(settled([&] { return !holds(driver.helper->pid(), secret); }));
  }
}

TEST_CASE("many concurrent calls all complete, although the socket takes only some at a time") {
  ReadyDriver driver("fake-crashes");
  const std::string document(10'000, 'd');
  constexpr uint64_t kCount = 500;
  for (uint64_t number = 0; number < kCount; ++number) driver.begin(CRASHES(echo), document);
  CHECK(driver.step_until([&] { return driver.ends.size() == kCount; }));
  for (const auto& [number, end] : driver.ends) CHECK(end.reply == document);
}

TEST_CASE("calls with one key run serially and in order, and others overlap") {
  ReadyDriver driver("fake-behaviour");
  for (int count = 0; count < 4; ++count) driver.begin(BEHAVIOUR(sleeps), "", "k");
  REQUIRE(driver.step_until([&] { return driver.ends.size() == 4; }));
  CHECK(driver.ends[4].reply == "1");  // at most one was inside
  CHECK(driver.order == std::vector<uint64_t>{1, 2, 3, 4});
  for (const char* key : {"a", "b", "c", "d"}) driver.begin(BEHAVIOUR(sleeps), "4", key);
  REQUIRE(driver.step_until([&] { return driver.ends.size() == 8; }));
  CHECK(driver.ends[8].reply == "4");
  // Read-only calls aren't serialised by key.
  auto reading = BEHAVIOUR(sleeps);
  reading.effect = Effect::reads;
  for (int count = 0; count < 6; ++count) driver.begin(reading, "6", "k");
  REQUIRE(driver.step_until([&] { return driver.ends.size() == 14; }));
  CHECK(driver.ends[14].reply == "6");
}

TEST_CASE("32 calls run at a time, and the rest queue") {
  ReadyDriver driver("fake-behaviour");
  constexpr uint64_t kCount = 80;
  for (uint64_t number = 0; number < kCount; ++number) {
    driver.begin(BEHAVIOUR(sleeps), "32", "k" + std::to_string(number));
  }
  REQUIRE(driver.step_until([&] { return driver.ends.size() == kCount; }));
  CHECK(driver.ends[kCount].reply == "32");
}

TEST_CASE("a hundred calls of one key keep their order") {
  ReadyDriver driver("fake-behaviour");
  std::string wanted;
  for (int count = 0; count < 100; ++count) {
    const std::string letter(1, static_cast<char>('a' + count % 26));
    wanted += letter;
    driver.begin(BEHAVIOUR(order), letter, "k");
  }
  CHECK(driver.end_of(100).reply == wanted);
}

TEST_CASE("a stream's items arrive in order and before its completion") {
  ReadyDriver driver("fake-behaviour");
  CHECK(driver.end_of(driver.begin(BEHAVIOUR(items), "{}")).reply == "\"end\"");
  REQUIRE(driver.items.size() == 100);
  CHECK(driver.items.front() == "1 {\"n\":0}");
  CHECK(driver.items.back() == "1 {\"n\":99}");
}

TEST_CASE("a stream is paused after 256 unread items and resumes when they are read") {
  ReadyDriver driver("fake-crashes");
  driver.begin(CRASHES(misbehave), "\"emit_until_pause\"");
  // The host isn't polled, so nothing is read.
  const auto until = std::chrono::steady_clock::now() + milliseconds(100);
  pollfd nothing{-1, 0, 0};
  while (std::chrono::steady_clock::now() < until) poll(&nothing, 1, 10);
  const int first = std::stoi(driver.end_of(1).reply);
  CHECK(first >= 257);
  CHECK(first < 2000);
  // A stream that ignores the pause blocks on the socket, so its memory doesn't grow.
  const uint64_t stream = driver.begin(CRASHES(misbehave), "\"emit_without_end\"");
  REQUIRE(driver.step_until([&] { return driver.item_count > 20'000; }));
  CHECK(driver.lives());
  driver.helper->cancel(stream);
  CHECK(driver.end_of(stream).status == SKEP_E_CANCELLED);
}

TEST_CASE("cancellation reaches the driver, and skips a call that hasn't started") {
  ReadyDriver driver("fake-behaviour");
  const uint64_t waiting = driver.hand_over(BEHAVIOUR(until_cancelled), "{}", BEHAVIOUR(echo));
  CHECK_FALSE(driver.ends.contains(waiting));
  driver.helper->cancel(waiting);
  CHECK(driver.end_of(waiting).error == "as was asked");
  driver.begin(BEHAVIOUR(sleeps), "", "k");
  const uint64_t held = driver.begin(BEHAVIOUR(order), "never", "k");
  driver.helper->cancel(held);
  const End end = driver.end_of(held);
  CHECK(end.status == SKEP_E_CANCELLED);
  CHECK(end.error == "the caller is no longer waiting for this call");
  CHECK(driver.end_of(driver.begin(BEHAVIOUR(order), "x")).reply == "x");
}

TEST_CASE("log lines carry operation and level, and a level change applies at once") {
  ReadyDriver driver("fake-crashes");
  CHECK(driver.misbehave("log").reply == "1");
  CHECK(driver.log == std::vector<std::string>{"1/2 a warning", "0/3 loud ?"});
  driver.helper->set_log_level(SKEP_LOG_DEBUG);
  CHECK(driver.misbehave("log").reply == "0");
  CHECK(driver.told("2/0 in detail"));
}

TEST_CASE("metrics arrive aggregated, and output arrives line by line") {
  ReadyDriver driver("fake-crashes");
  driver.misbehave("count");
  const std::map<std::string, int64_t> wanted = {{"turns", 5}, {"level.now", -4}};
  CHECK(driver.step_until([&] { return driver.metrics == wanted; }));
  driver.misbehave("print");
  REQUIRE(driver.step_until([&] { return driver.output.size() >= 3; }));
  const std::set<std::string> lines(driver.output.begin(), driver.output.end());
  CHECK(lines == std::set<std::string>{"to standard error", "to standard output", "bad ? byte"});
}

TEST_CASE(
    "a helper without a memory watch has five descriptors, limits, and the name of its plugin") {
  ReadyDriver driver("fake-crashes", {.limits = {.memory_bytes = 0, .open_files = 77}});
  CHECK(driver.misbehave("look_around").reply == "0 1 2 3c 4c ");
  const std::string process = "/proc/" + std::to_string(driver.helper->pid());
  const std::string limits = read_or_empty(process + "/limits");
  CHECK(limits.find("Max open files            77 ") != std::string::npos);
  CHECK(limits.find("Max core file size        0 ") != std::string::npos);
  CHECK(read_or_empty(process + "/comm") == "skep:fake-crash\n");
}

TEST_CASE("a helper starts with the lowest allowed limits and serves concurrent calls") {
  const char* const plugin = GENERATE("fake-behaviour", "fake-throws");  // in C, in C++
  skep::host::HelperOptions options;
  options.limits.open_files = skep::host::kOpenFilesMin;
  options.limits.memory_bytes = skep::host::kMemoryMin;
  ReadyDriver driver(plugin, options);
  if (std::string(plugin) == "fake-behaviour") {  // the other one has no slow call
    for (const char* key : {"a", "b", "c", "d", "e", "f", "g", "h"}) {
      driver.begin(BEHAVIOUR(sleeps), "", key);
    }
    CHECK(driver.step_until([&] { return driver.ends.size() == 8; }));
    for (const auto& [number, end] : driver.ends) CHECK(end.status == SKEP_OK);
  }
}

TEST_CASE("a stopped helper destroys its instance and exits cleanly") {
  ReadyDriver driver("fake-behaviour");
  driver.begin(BEHAVIOUR(until_cancelled), "{}");
  driver.helper->end();
  CHECK(driver.how_lost() == "exited with code 0");
  CHECK(driver.ends[1].status == SKEP_E_CANCELLED);
  driver.helper->step();  // nothing more comes
  driver.begin(BEHAVIOUR(echo), "{}");
  CHECK(driver.ends.size() == 1);
}

TEST_CASE("an instance is not destroyed while its driver's cancel hook is still running") {
  ReadyDriver driver("fake-crashes");
  const uint64_t number = driver.hand_over(CRASHES(misbehave), "\"slow_cancel\"", CRASHES(echo));
  driver.helper->cancel(number);
  CHECK(driver.end_of(number).error == "slowly");
  driver.helper->end();
  CHECK(driver.how_lost() == "exited with code 0");
  CHECK(driver.output == std::vector<std::string>{"destroyed"});
}

TEST_CASE("a helper stopped twice destroys its instance once, completely") {
  ReadyDriver driver("fake-crashes");
  const uint64_t number = driver.hand_over(CRASHES(misbehave), "\"slow_cancel\"", CRASHES(echo));
  driver.helper->end();
  driver.helper->end();
  CHECK(driver.how_lost() == "exited with code 0");
  CHECK(driver.ends[number].error == "slowly");
  CHECK(driver.output == std::vector<std::string>{"destroyed"});
}

TEST_CASE("a library is refused with the same error in the helper as in-process") {
  HelperDriver driver("fake-differs");
  CHECK(driver.how_lost() == "exited with code 0");
  REQUIRE(driver.refusal);
  CHECK(driver.refusal->message.rfind("note_differs: ", 0) == 0);
  CHECK(driver.refusal->kind == skep::ErrorKind::invalid);
  CHECK_FALSE(driver.is_ready);
}

TEST_CASE("a pinned library is mapped from its sealed copy, or from its path for a debugger") {
  const auto file = skep::host::CheckedFile::open(fake_plugin("fake-behaviour"), std::nullopt);
  REQUIRE(file);
  const auto hash = skep::host::sha256_of(file->descriptor());
  REQUIRE(hash);
  for (const bool debug : {false, true}) {
    HelperDriver driver("fake-behaviour", {.debug = debug}, *hash);
    driver.until_ready();
    const std::string maps =
        read_or_empty("/proc/" + std::to_string(driver.helper->pid()) + "/maps");
    CHECK((maps.find("/memfd:skep-plugin") != std::string::npos) == !debug);
    CHECK((maps.find(fake_plugin("fake-behaviour")) != std::string::npos) == debug);
  }
}

TEST_CASE("a helper enters its cgroup before it maps the library") {
  // A plain folder with a cgroup.procs file is enough to check what is written.
  const skep::testing::TemporaryFolder folder;
  std::ofstream(folder.file("cgroup.procs")).close();
  const ReadyDriver driver("fake-behaviour", {.limits = {.cgroup = folder.path()}});
  CHECK(read_or_empty(folder.file("cgroup.procs")) == "0");
}

TEST_CASE("an unusable cgroup and a missing program are reported") {
  HelperDriver driver("fake-behaviour",
                      skep::host::HelperOptions{.limits = {.cgroup = "/no/such/cgroup"}});
  driver.how_lost();
  REQUIRE(driver.refusal);
  CHECK(driver.refusal->message ==
        "init_failed: the helper process could not enter the cgroup /no/such/cgroup (No such file "
        "or directory); change the plugin's limits");
  const skep::host::ChildPlan plan{"/no/such/program", "x", 0, 0, 0};
  const auto absent = skep::host::spawn_child(plan);
  REQUIRE_FALSE(absent);
  CHECK(absent.error().message ==
        "the helper program /no/such/program can't be started (No such file or directory); "
        "install it again");
}

TEST_CASE("many helpers leak no descriptor and no zombie") {
  HelperDriver("fake-behaviour").until_ready();
  REQUIRE(settled([] { return !has_children(); }));
  const size_t before = open_descriptors();
  for (unsigned count = 0; count < skep::test::repeats(1000); ++count) {
    HelperDriver driver("fake-behaviour");
    // Some are stopped during startup, and some when ready.
    if (count % 10 == 0) driver.until_ready();
  }
  CHECK(settled([&] { return !has_children() && open_descriptors() <= before; }));
  INFO(open_descriptors() << " descriptors, " << before << " before");
  CHECK_FALSE(has_children());
}
