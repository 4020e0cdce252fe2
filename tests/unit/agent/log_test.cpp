// Tests the reading of logs, with rotation, limits and following.
// SPDX-License-Identifier: Apache-2.0
#include <linux/capability.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <zlib.h>

#include <algorithm>
#include <catch2/catch.hpp>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <vector>

#include "daemon/agent/containers/log_reader.hpp"
#include "daemon/base/async/signal.hpp"
#include "tests/unit/agent/world.hpp"
#include "tests/unit/skip.hpp"
#include "tests/unit/temporary_folder.hpp"

namespace skep::agent::test {
namespace {

namespace fs = std::filesystem;

std::string line(int second, const std::string& text, const std::string& stream = "stdout") {
  return "{\"time\":\"2024-01-01T00:00:0" + std::to_string(second) + ".000000000Z\",\"stream\":\"" +
         stream + "\",\"log\":\"" + text + "\\n\"}\n";
}

// The log record of a partial line.
std::string piece(int second, const std::string& text, const std::string& stream = "stdout") {
  std::string made = line(second, text, stream);
  made.replace(made.rfind("\\n\"}"), 2, "");
  return made.insert(made.find("\"log\""), "\"partial\":true,");
}

struct Folder {
  // A log's name begins with the container's id, which is the folder's name.
  std::string file(const std::string& ending) const {
    return path + path.substr(path.rfind('/')) + "-" + ending;
  }
  void append(const std::string& name, const std::string& text) const {
    std::ofstream(file(name), std::ios::app) << text;
  }
  void rotate() const {
    if (fs::exists(file("json.log.1"))) fs::rename(file("json.log.1"), file("json.log.2"));
    fs::rename(file("json.log"), file("json.log.1"));
  }
  // Compresses a rotated file, as the logger does.
  void compress(const std::string& name) const {
    const std::string plain = file(name);
    std::string text;
    std::getline(std::ifstream(plain), text, '\0');
    const gzFile packed = gzopen((plain + ".gz").c_str(), "wb");
    REQUIRE(gzputs(packed, text.c_str()) > 0);
    REQUIRE(gzclose(packed) == Z_OK);
    fs::last_write_time(plain + ".gz", fs::last_write_time(plain));
    fs::remove(plain);
  }
  const skep::testing::TemporaryFolder temporary;
  const std::string path = temporary.path();
};

struct Reading {
  explicit Reading(const Folder& folder, LogQuery query) : change(loop.get_executor()) {
    LogSource source;
    source.folder = folder.path;
    source.ended = [this] { return ended; };
    source.change = [this] { return change.changed(); };
    source.watches = watches;
    LogSink sink = [this](std::span<LogLine> lines) -> boost::asio::awaitable<bool> {
      for (const LogLine& got : lines) {
        text += got.text;
        longest = std::max(longest, got.text.size());
        if (got.begins) begins.push_back(got.time.unix_ns / 1'000'000'000 % 10);
        if (taken) taken();
      }
      co_return true;
    };
    boost::asio::co_spawn(loop, read_log(source, query, sink),
                          [this](std::exception_ptr, Status status) {
                            done = true;
                            ok = status.has_value();
                          });
  }
  bool until(const std::function<bool()>& fact) {
    // By steps, not by time, so that a slow machine fails nothing.
    for (int steps = 0, idle = 0; steps < 10'000 && idle < 400 && !fact(); ++steps) {
      loop.restart();
      if (loop.run_one_for(std::chrono::milliseconds(25)) == 0) ++idle;
    }
    return fact();
  }
  boost::asio::io_context loop{1};
  async::Signal change;
  std::shared_ptr<FolderWatch::Shared> watches =
      std::make_shared<FolderWatch::Shared>(loop.get_executor());
  std::function<void()> taken;  // called after each line
  std::string text;
  size_t longest = 0;
  std::vector<int64_t> begins;  // the last digit of each line's second
  bool ended = false;
  bool done = false;
  bool ok = false;
};

// Returns the text of all lines that the query selects.
std::string text_of(const Folder& folder, const LogQuery& query) {
  Reading reading(folder, query);
  REQUIRE(reading.until([&] { return reading.done; }));
  return reading.text;
}

TEST_CASE("rotated files are read oldest first") {
  const Folder folder;
  const std::string name = "json.log";
  folder.append(name + ".2", line(1, "a"));
  folder.append(name + ".1", line(2, "b") + "damage\n" + line(3, "c", "stderr"));
  folder.append(name, line(4, "d") + "{\"time\":\"half");
  CHECK(current_log_file(folder.path) == folder.file(name));
  Reading reading(folder, {});
  REQUIRE(reading.until([&] { return reading.done; }));
  CHECK(reading.ok);
  CHECK(reading.text == "a\nb\nc\nd\n");
}

TEST_CASE("a search by time finds the same lines as reading all") {
  const Folder folder;
  constexpr int kEach = 3000;  // so that a second takes several probes
  std::array<std::string, 10> texts;
  for (int second = 0; second < 10; ++second) {
    std::string records;
    for (int i = 0; i < kEach; ++i) records += line(second, std::to_string(second * kEach + i));
    for (int i = 0; i < kEach; ++i) texts[second] += std::to_string(second * kEach + i) + "\n";
    folder.append(second < 5 ? "json.log.1" : "json.log", records);
  }
  constexpr int64_t kNewYear = 1'704'067'200;
  fs::last_write_time(folder.file("json.log.1"),
                      std::chrono::file_clock::from_sys(
                          std::chrono::sys_seconds(std::chrono::seconds(kNewYear + 4))));
  std::string expected;
  for (int second = 10; second >= 0; --second) {
    if (second < 10) expected.insert(0, texts[second]);
    const model::WallTime since{(kNewYear + second) * 1'000'000'000};
    CHECK(text_of(folder, {.since = since}) == expected);
    CHECK(text_of(folder, {.tail = 20 * kEach, .since = since}) == expected);
  }
  for (int second = 1; second < 10; ++second) {
    const model::WallTime until{(kNewYear + second) * 1'000'000'000};
    CHECK(text_of(folder, {.tail = 2 * kEach, .until = until}) ==
          texts[second - 1] + texts[second]);
  }
}

TEST_CASE("records in skep-log's order are decoded with every escape, and torn ones are skipped") {
  const auto record = [](const std::string& text, const std::string& stream = "stdout",
                         const std::string& more = "") {
    return R"({"log":")" + text + R"(","stream":")" + stream +
           R"(","time":"2024-01-01T00:00:07.000000000Z")" + more + "}\n";
  };
  const Folder folder;
  folder.append("json.log", record(R"(\"a\"\n)") + record(R"(b\\n\u0009\\)") +
                                record(R"(unwanted\n)", "stderr") + R"({"log":"torn)" +
                                record("lost") + record("c", "stdout", R"(,"partial":true)") +
                                record(R"(d\n)"));
  Reading reading(folder, {.err = false});
  REQUIRE(reading.until([&] { return reading.done; }));
  CHECK(reading.text == "\"a\"\nb\\n\t\\cd\n");
  CHECK(reading.begins == std::vector<int64_t>{7, 7, 7});
}

TEST_CASE("compressed files are read, also for a tail and if one is compressed meanwhile") {
  const Folder folder;
  std::string many;
  for (int i = 0; i < 3000; ++i) many += line(1, "a");
  folder.append("json.log.2", many + line(1, "z"));
  fs::last_write_time(folder.file("json.log.2"),
                      fs::file_time_type::clock::now() - std::chrono::hours(1));
  folder.compress("json.log.2");
  folder.append("json.log.1", line(2, "b"));
  folder.append("json.log", line(3, "c"));
  Reading reading(folder, {.tail = 4});
  reading.taken = [&] {
    if (reading.text == "a\nz\nb\n") folder.compress("json.log.1");
  };
  REQUIRE(reading.until([&] { return reading.done; }));
  CHECK(reading.text == "a\nz\nb\nc\n");
}

TEST_CASE("tail, since, until and streams select lines") {
  const Folder folder;
  folder.append("json.log.1", line(1, "a") + line(2, "b"));
  folder.append("json.log", line(3, "c", "stderr") + line(4, "d"));
  CHECK(text_of(folder, {.tail = 3}) == "b\nc\nd\n");
  CHECK(text_of(folder, {.err = false, .tail = 3}) == "a\nb\nd\n");
  CHECK(text_of(folder, {.err = false, .tail = 0}).empty());
  CHECK(text_of(folder, {.since = {1704067202000000000}, .until = {1704067203000000000}}) ==
        "b\nc\n");
}

TEST_CASE("a follower continues across rotations and stops when the container exits") {
  const Folder folder;
  folder.append("json.log", line(1, "a"));
  Reading reading(folder, {.follow = true});
  REQUIRE(reading.until([&] { return reading.text == "a\n"; }));
  folder.append("json.log", line(2, "b"));
  folder.rotate();
  folder.append("json.log", line(3, "c"));
  folder.rotate();
  folder.append("json.log", line(4, "d"));
  REQUIRE(reading.until([&] { return reading.text == "a\nb\nc\nd\n"; }));
  CHECK_FALSE(reading.done);
  folder.append("json.log", line(5, "e"));
  reading.ended = true;
  reading.change.notify();
  REQUIRE(reading.until([&] { return reading.done; }));
  CHECK(reading.text == "a\nb\nc\nd\ne\n");
}

TEST_CASE("a follower says when it has caught up, and outlasts another watch of its folder") {
  const Folder folder;
  folder.append("json.log", line(1, "a"));
  bool caught_up = false;
  LogQuery query;
  query.follow = true;
  query.caught_up = [&] { caught_up = true; };
  Reading reading(folder, query);
  REQUIRE(reading.until([&] { return caught_up; }));
  CHECK(reading.text == "a\n");
  { const FolderWatch other(reading.watches, folder.path); }
  folder.append("json.log", line(2, "b"));
  REQUIRE(reading.until([&] { return reading.text == "a\nb\n"; }));
  reading.ended = true;
  reading.change.notify();
  REQUIRE(reading.until([&] { return reading.done; }));
}

TEST_CASE("a short tail doesn't read the whole file") {
  const Folder folder;
  folder.append("json.log", "");
  fs::resize_file(folder.file("json.log"), uintmax_t{1} << 32);  // a hole
  for (int i = 0; i < 200; ++i) folder.append("json.log", line(1, std::to_string(i)));
  CHECK(text_of(folder, {.tail = 2}) == "198\n199\n");
}

// Regression: the command kept running until the container was removed.
TEST_CASE("a follower stops when the container exits while a line is being delivered") {
  const Folder folder;
  folder.append("json.log", line(1, "a"));
  Reading reading(folder, {.follow = true});
  reading.taken = [&] {
    reading.ended = true;
    reading.change.notify();
  };
  REQUIRE(reading.until([&] { return reading.done; }));
  CHECK(reading.text == "a\n");
}

TEST_CASE("reading ends even if the log grows faster than it is read, with or without tail") {
  const Folder folder;
  const std::string much(40 << 10, 'x');
  folder.append("json.log", line(1, "a") + line(2, "b"));
  for (const bool with_tail : {false, true}) {
    LogQuery query;
    if (with_tail) query.tail = 1000;
    Reading reading(folder, query);
    reading.taken = [&] { folder.append("json.log", line(3, much) + line(4, much)); };
    REQUIRE(reading.until([&] { return reading.done; }));
    CHECK(reading.text.starts_with("a\nb\n"));
  }
}

TEST_CASE("the last lines of a long log are found, however many", "[endurance]") {
  const Folder folder;
  const int all = 4000;
  std::string older;
  std::string newer;
  for (int i = 0; i < all; ++i) (i < 1500 ? older : newer) += line(1, std::to_string(i));
  folder.append("json.log.1", older);
  folder.append("json.log", newer);
  for (const int count : {1, 700, 2499, 2501, all - 1, all + 1}) {
    Reading reading(folder, {.tail = count});
    REQUIRE(reading.until([&] { return reading.done; }));
    CHECK(reading.begins.size() == static_cast<size_t>(std::min(count, all)));
    CHECK(reading.text.starts_with(std::to_string(std::max(all - count, 0)) + "\n"));
    CHECK(reading.text.ends_with("3999\n"));
  }
}

TEST_CASE("a split line is reassembled, with the time of its first piece") {
  const Folder folder;
  folder.append("json.log.1", line(1, "a") + piece(2, "b") + piece(3, "x", "stderr"));
  folder.append("json.log", piece(4, "c") + line(5, "y", "stderr") + line(6, "d") + piece(7, "e"));
  Reading all(folder, {});
  REQUIRE(all.until([&] { return all.done; }));
  CHECK(all.text == "a\nxy\nbcd\ne");
  CHECK(all.begins == std::vector<int64_t>{1, 3, 2, 7});
  CHECK(text_of(folder, {.tail = 2}) == "bcd\ne");
}

TEST_CASE("a line of many mebibytes comes in pieces, and counts as one", "[endurance]") {
  const Folder folder;
  const std::string much(16 << 10, 'x');
  std::string text = line(1, "a") + line(2, "b");
  for (int i = 0; i < 200; ++i) text += piece(3, much);
  folder.append("json.log", text + line(4, "end") + line(5, "c"));
  Reading reading(folder, {.tail = 2});
  REQUIRE(reading.until([&] { return reading.done; }));
  CHECK(reading.text.size() == 200 * much.size() + 6);
  CHECK(reading.text.ends_with("xend\nc\n"));
  CHECK(reading.begins == std::vector<int64_t>{3, 5});
  CHECK(reading.longest < (2 << 20));
}

// Without CAP_LEASE, a reader can't tell whether another user's log has a writer.
TEST_CASE("a follower waits a second for the writer even if it can't detect one") {
  skep::testing::need_root();
  const Folder folder;
  folder.append("json.log", line(1, "a"));
  const int changed = chown(folder.file("json.log").c_str(), 65534, 65534);
  if (changed != 0 && errno == EINVAL) skep::testing::skip("this user namespace has one user only");
  REQUIRE(changed == 0);
  __user_cap_header_struct about{_LINUX_CAPABILITY_VERSION_3, 0};
  __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {};
  REQUIRE(syscall(SYS_capget, &about, sets) == 0);
  const __user_cap_data_struct all = sets[0];
  sets[0].effective &= ~CAP_TO_MASK(CAP_LEASE);
  REQUIRE(syscall(SYS_capset, &about, sets) == 0);
  const auto begun = std::chrono::steady_clock::now();
  Reading reading(folder, {.follow = true});
  reading.ended = true;
  const bool done = reading.until([&] { return reading.done; });
  const auto took = std::chrono::steady_clock::now() - begun;
  sets[0] = all;
  REQUIRE(syscall(SYS_capset, &about, sets) == 0);
  CHECK(done);
  CHECK(took >= std::chrono::seconds(1));
  CHECK(reading.text == "a\n");
}

}  // namespace
}  // namespace skep::agent::test
