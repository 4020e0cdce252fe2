// Tests path checks: their results, how many processes they use, and that nothing blocks on them.
// SPDX-License-Identifier: Apache-2.0
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <catch2/catch.hpp>
#include <cerrno>
#include <chrono>
#include <filesystem>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "daemon/agent/volumes/path_probes.hpp"
#include "tests/unit/agent/silent_folder.hpp"
#include "tests/unit/skip.hpp"
#include "tests/unit/temporary_folder.hpp"
#include "tests/unit/until.hpp"

namespace skep::agent::test {
namespace {

namespace fs = std::filesystem;
constexpr std::chrono::milliseconds kShort{500};
constexpr int kAll = PathProbes::kProbesMax;

// Our child processes that check paths, including zombies.
std::set<std::string> checker_processes() {
  std::set<std::string> found;
  for (const auto& entry : fs::directory_iterator("/proc")) {
    FILE* file = fopen((entry.path() / "stat").c_str(), "r");
    if (file == nullptr) continue;
    int pid = 0;
    int parent = 0;
    char name[32] = {};
    const int read = fscanf(file, "%d (%31[^)]) %*c %d", &pid, name, &parent);
    fclose(file);
    if (read == 3 && parent == getpid() && std::string(name) == "skepd-look") {
      found.insert(std::to_string(pid));
    }
  }
  return found;
}

class Looking {
 public:
  explicit Looking(std::chrono::milliseconds limit = std::chrono::seconds(8))
      : paths(std::make_unique<PathProbes>(loop.get_executor(), limit)) {
    if (syscall(SYS_clone3, nullptr, 0) < 0 && errno == ENOSYS)
      skep::testing::skip("needs clone3, which a container's seccomp filter hides");
    // Wait for the processes that an earlier test abandoned.
    REQUIRE(until([] { return checker_processes().empty(); }));
  }

  // Results are recorded in completion order.
  void ask(const std::string& path) {
    boost::asio::co_spawn(loop, paths->kind_of(path),
                          [this](const std::exception_ptr&, Result<PathKind> answer) {
                            answers.push_back(std::move(answer));
                          });
  }
  bool until(const std::function<bool()>& fact) {
    return skep::testing::until(loop, fact, std::chrono::seconds(10));
  }
  Result<PathKind> kind_of(const std::string& path) {
    const size_t before = answers.size();
    ask(path);
    REQUIRE(until([&] { return answers.size() > before; }));
    return answers.back();
  }

  boost::asio::io_context loop{1};
  std::unique_ptr<PathProbes> paths;
  std::vector<Result<PathKind>> answers;
  const skep::testing::TemporaryFolder temporary;
  const std::string folder = temporary.path();
};

TEST_CASE("existing and missing paths are distinguished, and no process is left") {
  Looking world;
  fs::create_symlink(world.folder, world.folder + "/link");
  fs::create_symlink("nowhere", world.folder + "/broken");
  CHECK(world.kind_of(world.folder + "/link").value() == PathKind::folder);
  CHECK(world.kind_of(world.folder + "/broken").value() == PathKind::missing);
  CHECK(world.kind_of(world.folder + "/none/below").value() == PathKind::missing);
  CHECK(world.kind_of("/dev/null/below").value() == PathKind::missing);
  CHECK(world.kind_of("/dev/null").value() == PathKind::other);
  CHECK(checker_processes().empty());
}

// A task with four binds never started: each check was woken by the end of the one before.
TEST_CASE("checks that follow each other at once all get their answer") {
  Looking world;
  constexpr size_t kChecks = 50;
  const auto check_in_a_row = [&]() -> boost::asio::awaitable<void> {
    while (world.answers.size() < kChecks) {
      Result<PathKind> answer = co_await world.paths->kind_of(world.folder);
      world.answers.push_back(std::move(answer));
    }
  };
  boost::asio::co_spawn(world.loop, check_in_a_row(), boost::asio::detached);
  REQUIRE(world.until([&] { return world.answers.size() == kChecks; }));
  for (const Result<PathKind>& answer : world.answers) CHECK(answer.has_value());
  CHECK(checker_processes().empty());
}

TEST_CASE("a malformed path is invalid, and a broken server is a transient error") {
  Looking world;
  fs::create_symlink("round", world.folder + "/round");
  const Result<PathKind> round = world.kind_of(world.folder + "/round");
  CHECK(round.error() == Error{ErrorKind::invalid, "Too many levels of symbolic links"});
  CHECK(world.kind_of("/" + std::string(300, 'a')).error().kind == ErrorKind::invalid);
  fs::create_directory(world.folder + "/silent");
  SilentFolder silent(world.folder + "/silent");
  silent.die();
  const Result<PathKind> broken = world.kind_of(world.folder + "/silent/x");
  CHECK(broken.value() == PathKind::disconnected);
}

TEST_CASE("a hanging path uses one process however often it is checked") {
  Looking world(kShort);
  fs::create_directory(world.folder + "/silent");
  SilentFolder silent(world.folder + "/silent");
  world.ask(world.folder + "/silent/x");
  REQUIRE(world.until([&] { return silent.take() > 0 && !world.answers.empty(); }));
  const std::set<std::string> first = checker_processes();
  CHECK(first.size() == 1);  // killed, but still there
  for (int count = 0; count < 3; ++count) {
    CHECK(world.kind_of(world.folder + "/silent/x").error() ==
          Error{ErrorKind::unavailable, "its file system does not answer"});
  }
  CHECK(checker_processes() == first);
  CHECK(world.kind_of(world.folder).value() == PathKind::folder);
  silent.end();
  fs::create_directory(world.folder + "/silent/x");
  CHECK(world.until([] { return checker_processes().empty(); }));
  CHECK(world.kind_of(world.folder + "/silent/x").value() == PathKind::folder);
}

TEST_CASE("when hanging paths use up all checks, others fail until one finishes", "[endurance]") {
  Looking world(std::chrono::seconds(2));
  fs::create_directory(world.folder + "/silent");
  SilentFolder silent(world.folder + "/silent");
  // Read each request before its process is killed, which makes it unkillable.
  for (int index = 0; index < kAll; ++index) {
    world.ask(world.folder + "/silent/" + std::to_string(index));
    REQUIRE(world.until([&] { return silent.take() == index + 1; }));
  }
  REQUIRE(world.until([&] { return world.answers.size() == PathProbes::kProbesMax; }));
  CHECK(checker_processes().size() == PathProbes::kProbesMax);
  CHECK(world.kind_of(world.folder).error() ==
        Error{ErrorKind::unavailable, "it can't be checked, because 16 other paths do not answer"});
  silent.end();
  CHECK(world.until([&] { return world.kind_of(world.folder).has_value(); }));
  CHECK(world.until([] { return checker_processes().empty(); }));
}

TEST_CASE("destruction waits for no check and leaks no process") {
  Looking world;
  fs::create_directory(world.folder + "/silent");
  SilentFolder silent(world.folder + "/silent");
  world.ask(world.folder + "/silent/x");
  REQUIRE(world.until([&] { return silent.take() > 0; }));
  CHECK(checker_processes().size() == 1);
  world.paths.reset();
  CHECK(world.answers.empty());
  silent.end();
  CHECK(world.until([] { return checker_processes().empty(); }));
}

TEST_CASE("a check that can't be started is reported, and the next one works") {
  Looking world;
  rlimit before{};
  REQUIRE(getrlimit(RLIMIT_NOFILE, &before) == 0);
  rlimit none = before;
  none.rlim_cur = 0;
  REQUIRE(setrlimit(RLIMIT_NOFILE, &none) == 0);
  const Result<PathKind> answer = world.kind_of(world.folder);
  REQUIRE(setrlimit(RLIMIT_NOFILE, &before) == 0);
  CHECK(answer.error() ==
        Error{ErrorKind::unavailable, "can't start a process to check it: Too many open files"});
  CHECK(world.kind_of(world.folder).value() == PathKind::folder);
  CHECK(checker_processes().empty());
}

}  // namespace
}  // namespace skep::agent::test
