// Starts coroutines that no caller waits for, and decides what an exception in one means.
//
// Cancellation ends a coroutine by an exception, which is normal. Any other exception comes from a
// library or is a bug, and is logged. asio::detached would drop it silently, so tools/tidy.py
// forbids that. To wait for coroutines or to cancel them, use a CoroutineGroup. Runs on the loop.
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

// Turns an exception of `work` into an internal error. For a coroutine whose state others wait
// for, and which therefore must not just end.
template <class T>
boost::asio::awaitable<Result<T>> catching(boost::asio::awaitable<Result<T>> work) {
  try {
    co_return co_await std::move(work);
  } catch (const std::exception& thrown) {
    co_return fail(ErrorKind::internal, thrown.what());
  }
}

}  // namespace skep::async
