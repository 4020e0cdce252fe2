// Repeats a reconcile function. After a success it waits for wake(). After a failure it also runs
// again once the retry delay has passed.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/reconcile_loop.hpp"

#include <chrono>

namespace skep::membership {
namespace {

constexpr std::chrono::milliseconds kRetryDelay{500};

}  // namespace

asio::awaitable<void> ReconcileLoop::run(Step step, Report report) {
  std::string last_error;
  while (!stopped_) {
    outdated_ = false;
    const Status done = co_await step();
    if (stopped_) co_return;
    if (done) {
      last_error.clear();
      co_await (outdated_ ? woken_.changed_within(kRetryDelay) : woken_.changed());
      continue;
    }
    if (done.error().message != last_error) report(done.error().message);
    last_error = done.error().message;
    co_await woken_.changed_within(kRetryDelay);
  }
}

void ReconcileLoop::stop() {
  stopped_ = true;
  wake();
}

}  // namespace skep::membership
