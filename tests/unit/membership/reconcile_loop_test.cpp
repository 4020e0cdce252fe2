// Tests when a reconciliation step runs, and which failures are reported. The event loop is polled.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/reconcile_loop.hpp"

#include <boost/asio/io_context.hpp>
#include <catch2/catch.hpp>
#include <vector>

#include "daemon/base/async/coroutine_group.hpp"

namespace skep::membership {
namespace {

struct RunningLoop {
  RunningLoop() {
    group.start(loop.run([this] { return step(); },
                         [this](const std::string& message) { reported.push_back(message); }));
    io.poll();
  }
  ~RunningLoop() {
    loop.stop();
    io.run();
  }

  asio::awaitable<Status> step() {
    ++steps;
    if (std::exchange(woken_in_step, false)) loop.wake();
    co_return result;
  }

  void step_with(Status next) {
    result = std::move(next);
    loop.wake();
    io.poll();
  }

  asio::io_context io;
  async::CoroutineGroup group{io.get_executor()};
  ReconcileLoop loop{io.get_executor()};
  Status result;
  bool woken_in_step = false;
  int steps = 0;
  std::vector<std::string> reported;
};

TEST_CASE_METHOD(RunningLoop, "several wake-ups cause one step, in a later iteration") {
  loop.wake();
  loop.wake();
  CHECK(steps == 1);
  io.poll();
  CHECK(steps == 2);
}

TEST_CASE_METHOD(RunningLoop, "a wake-up during a step causes another step") {
  woken_in_step = true;
  step_with({});
  while (steps < 3 && io.run_one_for(std::chrono::seconds(10)) > 0) continue;
  CHECK(steps == 3);
}

TEST_CASE_METHOD(RunningLoop, "no step begins after a stop") {
  loop.wake();
  loop.stop();
  io.poll();
  CHECK(steps == 1);
}

TEST_CASE_METHOD(RunningLoop, "a repeated failure is reported once, and again after a success") {
  step_with(fail(ErrorKind::unavailable, "no leader"));
  step_with(fail(ErrorKind::unavailable, "no leader"));
  CHECK(reported.size() == 1);
  step_with({});
  step_with(fail(ErrorKind::unavailable, "no leader"));
  CHECK(reported.size() == 2);
}

}  // namespace
}  // namespace skep::membership
