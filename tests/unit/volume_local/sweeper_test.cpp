// Background deletion removes whole trees and nothing else, and stops on request.
// SPDX-License-Identifier: Apache-2.0
#include "sweeper.hpp"

#include <fcntl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <catch2/catch.hpp>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <mutex>
#include <thread>

#include "tests/unit/skip.hpp"
#include "tests/unit/temporary_folder.hpp"

namespace skep::volume_local {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;
using testing::TemporaryFolder;

// Waits up to a minute for `done`. Returns false on timeout.
template <class Done>
bool within_a_minute(Done done) {
  const auto until = std::chrono::steady_clock::now() + 1min;
  while (!done()) {
    if (std::chrono::steady_clock::now() > until) return false;
    std::this_thread::sleep_for(1ms);
  }
  return true;
}

struct Log {
  std::mutex mutex;
  std::vector<std::string> lines;  // guarded by mutex
  Sweeper::Log heard() {
    return [this](int32_t, const std::string& line) {
      const std::scoped_lock lock(mutex);
      lines.push_back(line);
    };
  }
  bool empty() {
    const std::scoped_lock lock(mutex);
    return lines.empty();
  }
};

struct WithSweeper {
  TemporaryFolder folder;
  Log log;
  Sweeper sweeper{log.heard()};
};

// An immutable file, if the file system supports that.
class Immutable {
 public:
  explicit Immutable(std::string path) : path_(std::move(path)) {
    std::ofstream(path_) << "x";
    works_ = std::system(("chattr +i " + path_ + " 2>/dev/null").c_str()) == 0;
  }
  ~Immutable() {
    if (works_) static_cast<void>(std::system(("chattr -i " + path_).c_str()));
  }
  Immutable(const Immutable&) = delete;
  Immutable& operator=(const Immutable&) = delete;
  bool works() const { return works_; }

 private:
  std::string path_;
  bool works_ = false;
};

}  // namespace

TEST_CASE_METHOD(WithSweeper, "an old and a new driver can delete the same tree concurrently") {
  for (int round = 0; round < 20; ++round) {
    const std::string tree = folder.file("tree" + std::to_string(round));
    for (int count = 0; count < 40; ++count) {
      fs::create_directories(tree + "/" + std::to_string(count) + "/below/deeper");
    }
    Sweeper one(log.heard());
    Sweeper other(log.heard());
    one.sweep(tree);
    other.sweep(tree);
    REQUIRE(within_a_minute([&] { return !fs::exists(tree); }));
  }
  CHECK(log.empty());
}

TEST_CASE_METHOD(WithSweeper, "a tree is deleted completely without following links") {
  fs::create_directories(folder.file("kept"));
  std::ofstream(folder.file("kept/file")) << "kept";
  for (const char* name :
       {"tree/_data/a/b/c", "tree/_data/empty", "tree/.sweep-1/x", "tree/.hid"}) {
    fs::create_directories(folder.file(name));
  }
  std::ofstream(folder.file("tree/_data/a/b/c/file")) << "gone";
  std::ofstream(folder.file("tree/volume.json")) << "gone";
  fs::create_directory_symlink(folder.file("kept"), folder.file("tree/_data/a/link"));
  fs::create_directory_symlink(folder.file("kept"), folder.file("tree/link"));
  REQUIRE(mkfifo(folder.file("tree/_data/pipe").c_str(), 0600) == 0);
  // The driver runs as root, who can enter such a folder.
  if (geteuid() == 0) fs::permissions(folder.file("tree/_data/a"), fs::perms::none);
  sweeper.sweep(folder.file("tree"));
  CHECK(within_a_minute([&] { return !fs::exists(folder.file("tree")); }));
  CHECK(fs::exists(folder.file("kept/file")));
  CHECK(log.empty());
}

TEST_CASE_METHOD(WithSweeper, "a tree may be deeper than the descriptor and path length limits") {
  fs::create_directory(folder.file("tree"));
  int in = open(folder.file("tree").c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  const std::string name(200, 'd');
  for (int depth = 0; depth < 200; ++depth) {
    REQUIRE(mkdirat(in, name.c_str(), 0700) == 0);
    const int below = openat(in, name.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    close(in);
    in = below;
  }
  close(in);
  rlimit usual = {};
  REQUIRE(getrlimit(RLIMIT_NOFILE, &usual) == 0);
  const auto open_now =
      static_cast<rlim_t>(std::distance(fs::directory_iterator("/proc/self/fd"), {}));
  const rlimit few = {open_now + 10, usual.rlim_max};
  REQUIRE(setrlimit(RLIMIT_NOFILE, &few) == 0);
  sweeper.sweep(folder.file("tree"));
  const bool gone = within_a_minute([&] { return access(folder.file("tree").c_str(), F_OK) != 0; });
  REQUIRE(setrlimit(RLIMIT_NOFILE, &usual) == 0);
  CHECK(gone);
  CHECK(log.empty());
}

TEST_CASE_METHOD(WithSweeper, "shutdown waits for no tree, and the next sweeper resumes the work") {
  constexpr int kFiles = 1'000;
  const auto left = [&] {
    std::error_code gone;
    return std::distance(fs::directory_iterator(folder.file("tree"), gone), {});
  };
  bool cut_off = false;  // on a busy machine the deletion may finish first once or twice
  for (int attempt = 0; attempt < 20 && !cut_off; ++attempt) {
    fs::create_directory(folder.file("tree"));
    for (int file = 0; file < kFiles; ++file) {
      const std::string name = folder.file("tree/" + std::to_string(file));
      REQUIRE((mknod(name.c_str(), S_IFREG | 0600, 0) == 0 || errno == EEXIST));
    }
    {
      Sweeper earlier(log.heard());
      earlier.sweep(folder.file("tree"));
      REQUIRE(within_a_minute([&] { return left() < kFiles; }));
    }
    cut_off = left() > 0;
  }
  CHECK(cut_off);
  sweeper.sweep(folder.file("tree"));
  CHECK(within_a_minute([&] { return !fs::exists(folder.file("tree")); }));
  CHECK(log.empty());
}

TEST_CASE_METHOD(WithSweeper, "an undeletable file is reported, and the rest is deleted") {
  for (const char* tree : {"stays", "goes"}) fs::create_directories(folder.file(tree));
  const Immutable file(folder.file("stays/file"));
  if (!file.works()) {
    skep::testing::skip("no file here can be made immutable");
  }
  sweeper.sweep(folder.file("stays"));
  sweeper.sweep(folder.file("goes"));
  CHECK(within_a_minute([&] { return !fs::exists(folder.file("goes")); }));
  REQUIRE_FALSE(log.empty());
  CHECK_THAT(log.lines[0], Catch::Contains("stays can't be deleted") &&
                               Catch::Contains("Operation not permitted"));
}

}  // namespace skep::volume_local
