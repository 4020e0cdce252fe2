// Tests waiting for a group of coroutines, cancelling it and leaving it behind.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/base/async/coroutine_group.hpp"

#include <boost/asio/io_context.hpp>
#include <catch2/catch.hpp>
#include <optional>

#include "daemon/base/async/signal.hpp"

namespace skep::async {
namespace {

boost::asio::awaitable<void> set_after(boost::asio::awaitable<void> wait, bool& flag) {
  co_await std::move(wait);
  flag = true;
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

}  // namespace
}  // namespace skep::async
