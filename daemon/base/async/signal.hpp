// A condition variable for coroutines on the loop.
//
// A waiter checks its condition and awaits changed() if it is false. Code that changes the state
// calls notify(). Everything runs on one thread, so no notification is lost between the check and
// the wait. Spurious wake-ups are harmless, because the waiter checks again. Notifications aren't
// counted: this is not a semaphore. A waiter that outlives the Signal sleeps until it is cancelled.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <list>
#include <memory>

namespace skep::async {

class Signal {
 public:
  explicit Signal(boost::asio::any_io_executor loop);

  void notify();

  // Returns after the next notify() or on cancellation. In the latter case Asio throws
  // operation_aborted from the next co_await.
  boost::asio::awaitable<void> changed();

  // Like changed(), but waits at most `limit`.
  boost::asio::awaitable<void> changed_within(std::chrono::nanoseconds limit);

 private:
  using Waiters = std::list<boost::asio::steady_timer*>;

  boost::asio::any_io_executor loop_;
  std::shared_ptr<Waiters> waiters_;
};

}  // namespace skep::async
