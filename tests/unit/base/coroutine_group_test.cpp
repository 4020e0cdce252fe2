// Tests how coroutines are spawned, and how a group of them is awaited, cancelled and destroyed.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/base/async/coroutine_group.hpp"

#include <boost/asio/io_context.hpp>
#include <catch2/catch.hpp>
#include <optional>
#include <stdexcept>

#include "daemon/base/async/signal.hpp"
#include "daemon/base/async/spawn.hpp"

namespace skep::async {
namespace {

boost::asio::awaitable<void> set_after(boost::asio::awaitable<void> wait, bool& flag) {
  co_await std::move(wait);
  flag = true;
}

boost::asio::awaitable<Status> throwing() {
  throw std::runtime_error("no memory");
  co_return Status{};
}

boost::asio::awaitable<void> store_outcome(boost::asio::awaitable<Status> work, Status& outcome) {
  outcome = co_await std::move(work);
}

// A group with one coroutine that waits for `release`.
struct WaitingGroup {
  WaitingGroup() {
    group->start(set_after(release.changed(), finished));
    loop.poll();
  }

  boost::asio::io_context loop;
  Signal release{loop.get_executor()};
  std::optional<CoroutineGroup> group{loop.get_executor()};
  CoroutineGroup observer{loop.get_executor()};
  bool finished = false;
  bool returned = false;
};

TEST_CASE("a spawned coroutine keeps its owner alive until it has finished") {
  boost::asio::io_context loop;
  auto owner = std::make_shared<Signal>(loop.get_executor());
  const std::weak_ptr<Signal> watched = owner;
  spawn(loop.get_executor(), owner->changed(), owner);
  owner.reset();
  loop.poll();
  REQUIRE_FALSE(watched.expired());
  watched.lock()->notify();
  loop.run();
  CHECK(watched.expired());
}

TEST_CASE("a caught exception becomes an internal error") {
  boost::asio::io_context loop;
  Status outcome;
  spawn(loop.get_executor(), store_outcome(catching(throwing()), outcome));
  loop.run();
  REQUIRE_FALSE(outcome);
  CHECK(outcome.error() == Error{ErrorKind::internal, "no memory"});
}

TEST_CASE_METHOD(WaitingGroup, "a group is done once its coroutines are cancelled") {
  observer.start(set_after(group->done(), returned));
  loop.poll();
  CHECK_FALSE(returned);
  group->cancel();
  loop.run();
  CHECK(returned);
}

TEST_CASE_METHOD(WaitingGroup, "a coroutine that misses the deadline may outlive its group") {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(1);
  observer.start(set_after(group->done_by(deadline), returned));
  while (!returned) loop.run_one();
  CHECK_FALSE(finished);
  group.reset();
  release.notify();
  loop.run();
  CHECK(finished);
}

// The signal was used after it was freed, which only AddressSanitizer notices reliably.
TEST_CASE_METHOD(WaitingGroup,
                 "a coroutine may finish before a cancellation from outside the loop") {
  release.notify();
  group->cancel();
  loop.run();
  CHECK(finished);
}

TEST_CASE("a guarded callback does nothing once its group is cancelled or destroyed") {
  boost::asio::io_context loop;
  auto group = std::make_unique<CoroutineGroup>(loop.get_executor());
  int sum = 0;
  const auto add = group->guard([&sum](int more) { sum += more; });
  add(1);
  SECTION("cancelled") {
    group->cancel();
  }
  SECTION("destroyed") {
    group.reset();
  }
  add(2);
  CHECK(sum == 1);
}

}  // namespace
}  // namespace skep::async
