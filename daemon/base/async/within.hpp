// Gives a coroutine a time limit, for a caller that can do without its result.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <optional>

namespace skep::async {

// Returns the result of `work`. After `limit`, cancels the work, waits for it to end and returns
// nullopt.
template <class T>
boost::asio::awaitable<std::optional<T>> within(std::chrono::nanoseconds limit,
                                                boost::asio::awaitable<T> work) {
  using boost::asio::experimental::awaitable_operators::operator||;
  boost::asio::steady_timer timer(co_await boost::asio::this_coro::executor, limit);
  auto first = co_await (std::move(work) || timer.async_wait(boost::asio::use_awaitable));
  if (first.index() != 0) co_return std::nullopt;
  co_return std::move(std::get<0>(first));
}

}  // namespace skep::async
