// Starts background coroutines that no caller waits for, and logs their exceptions.
//
// Cancellation ends a coroutine by an exception, which is normal. Any other exception comes from a
// library or is a bug, and is logged. tools/tidy.py forbids asio::detached, which would drop it
// silently. To wait for coroutines or to cancel them, use a CoroutineGroup. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <exception>
#include <memory>
#include <utility>

#include "core/base/result.hpp"

namespace skep::async {

// Starts `body`, and keeps `owner` alive until it has finished.
void spawn(const boost::asio::any_io_executor& loop, boost::asio::awaitable<void> body,
           std::shared_ptr<const void> owner = nullptr);

// Logs the exception that ended a coroutine, unless it is null or a cancellation.
void log_unless_cancelled(const std::exception_ptr& failure);

// Turns an exception of `work` into an internal error. Use it in a coroutine that must run to its
// end, because other coroutines wait for state that it sets.
template <class T>
boost::asio::awaitable<Result<T>> catching(boost::asio::awaitable<Result<T>> work) {
  try {
    co_return co_await std::move(work);
  } catch (const std::exception& thrown) {
    co_return fail(ErrorKind::internal, thrown.what());
  }
}

}  // namespace skep::async
