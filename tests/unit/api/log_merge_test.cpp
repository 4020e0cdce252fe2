// Tests the records in which nodes send logs, and the merge: order, back pressure, failures,
// cancellation.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/logs/log_merge.hpp"

#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/io_context.hpp>
#include <catch2/catch.hpp>
#include <vector>

#include "daemon/base/async/spawn.hpp"
#include "tests/unit/api/api_world.hpp"

namespace skep::api::test {
namespace {

TaskLine task_line_at(int64_t time_ns) {
  TaskLine line;
  line.time.unix_ns = time_ns;
  line.text = std::to_string(time_ns);
  return line;
}

TEST_CASE("log records are decoded wherever their bytes are cut") {
  TaskLine line = task_line_at(1'700'000'000'000'000'001);
  line.kind = TaskLine::Kind::err;
  line.task.bits = {1, UINT64_MAX};
  line.details = "a=b";
  const std::vector<TaskLine> sent = {line, TaskLine(), line};
  std::string bytes;
  for (const TaskLine& one : sent) encode_task_line(one, &bytes);
  for (size_t size = 1; size <= bytes.size(); ++size) {
    TaskLineDecoder decoder;
    std::vector<TaskLine> got;
    for (size_t at = 0; at < bytes.size(); at += size) {
      decoder.feed(std::string_view(bytes).substr(at, size));
      while (const std::optional<TaskLine> next = decoder.next().value()) got.push_back(*next);
    }
    REQUIRE((got == sent));
  }
}

TEST_CASE("a node can't make a manager buffer much, or forge a line's details") {
  TaskLine huge, forged;
  huge.text.resize(5 << 20);
  forged.details = "com.docker.swarm.task.id=x y";
  for (const TaskLine& line : {huge, forged, task_line_at(-1)}) {
    std::string bytes;
    encode_task_line(line, &bytes);
    TaskLineDecoder decoder;
    decoder.feed(std::string_view(bytes).substr(0, 100));
    CHECK_FALSE(decoder.next().has_value());
  }
}

// Sources that the test feeds by hand, and a client that it can stall or send away.
class MergeWorld final : public LogFeed, public NoExchange {
 public:
  static constexpr int64_t kLive = -1, kEnd = -2, kFailure = -3;

  explicit MergeWorld(size_t sources) : scripts(sources) {
    async::spawn(loop_.get_executor(), serve());
  }
  ~MergeWorld() override {
    is_gone = true;
    settle();
  }

  // Runs whatever can run.
  void settle() {
    changed_.notify();
    loop_.restart();
    loop_.poll();
  }
  // Each step is a line's time, or one of the constants. Returns what the client has got so far.
  std::string play(size_t source, const std::vector<int64_t>& steps) {
    scripts[source].insert(scripts[source].end(), steps.begin(), steps.end());
    settle();
    return output;
  }

  asio::awaitable<bool> add_sources(LogMerge& merge) override {
    for (; added_ < scripts.size(); ++added_) {
      merge.add({}, [this, source = added_](LogMerge::Queue& queue) { return act(source, queue); });
    }
    co_return false;
  }
  void print(TaskLine& line, std::string* bytes) override {
    *bytes += line.kind == TaskLine::Kind::history_end ? "| " : line.text + " ";
  }
  std::string ending() override { return "."; }

  asio::awaitable<bool> write(std::string bytes) override {
    while (is_stalled) co_await changed_.changed();
    output += bytes;
    co_return true;
  }
  asio::awaitable<bool> until_gone(asio::awaitable<void> work) override {
    using namespace asio::experimental::awaitable_operators;
    const auto first = co_await (std::move(work) || departure());
    co_return first.index() == 0;
  }

  std::vector<std::deque<int64_t>> scripts;  // the steps that each source has yet to take
  std::string output;
  bool is_stalled = false;
  bool is_gone = false;
  bool is_done = false;

 private:
  asio::awaitable<void> serve() {
    co_await LogMerge::send(*this, *this);
    is_done = true;
  }
  asio::awaitable<void> departure() {
    while (!is_gone) co_await changed_.changed();
  }
  asio::awaitable<Status> act(size_t source, LogMerge::Queue& queue) {
    while (true) {
      while (scripts[source].empty()) co_await changed_.changed();
      const int64_t step = scripts[source].front();
      scripts[source].pop_front();
      if (step == kEnd) co_return Status();
      if (step == kFailure) co_return fail(ErrorKind::unavailable, "down");
      if (step == kLive) queue.go_live();
      if (step >= 0) co_await queue.await_room();
      if (step >= 0) queue.push(task_line_at(step));
    }
  }

  asio::io_context loop_{1};
  async::Signal changed_{loop_.get_executor()};
  size_t added_ = 0;
};

TEST_CASE("history is merged by time, however late a source answers") {
  MergeWorld world(2);
  CHECK(world.play(0, {2, 3, 6, MergeWorld::kEnd}) == "");
  CHECK(world.play(1, {1, 4}) == "1 2 3 4 ");
  CHECK(world.play(1, {5, MergeWorld::kEnd}) == "1 2 3 4 5 6 | .");
  CHECK(world.is_done);
}

// Docker had this bug: moby 38640, 31399.
TEST_CASE("a silent source, or none at all, doesn't hold the stream") {
  MergeWorld none(0);
  none.settle();
  CHECK(none.output == "| .");

  MergeWorld world(2);
  world.play(0, {MergeWorld::kLive});
  CHECK(world.play(1, {1, MergeWorld::kLive}) == "1 | ");
  CHECK(world.play(1, {2}) == "1 | 2 ");
  CHECK_FALSE(world.is_done);
}

// Docker had this bug: moby 37336.
TEST_CASE("a source that fails is named, and the others go on") {
  MergeWorld world(2);
  world.play(0, {1, MergeWorld::kFailure});
  CHECK(world.play(1, {2, MergeWorld::kEnd}) == "1 down 2 | .");
}

TEST_CASE("a stalled client stops the sources, and one that leaves ends them") {
  MergeWorld world(1);
  world.is_stalled = true;
  world.play(0, std::vector<int64_t>(10'000, 1));
  CHECK(world.scripts[0].size() > 9'000);
  SECTION("it reads on") {
    world.is_stalled = false;
    CHECK(world.play(0, {MergeWorld::kEnd}).size() == 20'003);
  }
  SECTION("it leaves") {
    world.is_gone = true;
    world.settle();
    CHECK(world.scripts[0].size() > 9'000);
  }
  CHECK(world.is_done);
}

}  // namespace
}  // namespace skep::api::test
