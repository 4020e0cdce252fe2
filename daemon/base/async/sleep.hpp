// Suspends a coroutine for a fixed time. Use Signal instead if an event should end the wait early.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <chrono>

namespace skep::async {

// Suspends the calling coroutine for `time`. Throws operation_aborted if it is cancelled.
inline boost::asio::awaitable<void> sleep_for(std::chrono::nanoseconds time) {
  boost::asio::steady_timer timer(co_await boost::asio::this_coro::executor, time);
  co_await timer.async_wait(boost::asio::use_awaitable);
}

// Suspends the caller until the event loop has polled its sockets. A very short sleep is enough,
// because the loop polls the sockets before it runs any timer.
inline boost::asio::awaitable<void> yield_to_sockets() {
  return sleep_for(std::chrono::microseconds(50));
}

}  // namespace skep::async
