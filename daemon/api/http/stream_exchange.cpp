// Implements raw reads and writes on a client's stream, and cancels a handler's work when the
// client disconnects.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/http/stream_exchange.hpp"

#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "daemon/base/async/spawn.hpp"

namespace skep::api {

asio::awaitable<std::optional<std::string>> StreamExchange::read_raw() {
  std::string bytes(kReadBytes, '\0');
  const size_t count = co_await client_.read_some(asio::buffer(bytes));
  if (count == 0) co_return std::nullopt;
  bytes.resize(count);
  co_return bytes;
}

asio::awaitable<bool> StreamExchange::write_raw(std::string bytes) {
  co_return co_await client_.write(bytes);
}

// Runs `work`, and closes the connection if it throws. Asio's `||` ignores a branch that throws and
// waits for the other, so the client would otherwise wait for ever.
asio::awaitable<void> StreamExchange::run_or_close(asio::awaitable<void> work) {
  try {
    co_await std::move(work);
  } catch (const std::exception&) {
    async::log_unless_cancelled(std::current_exception());
    abort();
  }
}

asio::awaitable<bool> StreamExchange::until_gone(asio::awaitable<void> work) {
  using namespace asio::experimental::awaitable_operators;
  const auto ended = co_await (run_or_close(std::move(work)) || client_.wait_until_gone());
  if (ended.index() != 0) abort();
  co_return client_.is_open();
}

asio::awaitable<void> StreamExchange::run_then_wait(asio::awaitable<void> work) {
  co_await std::move(work);
  co_await client_.wait_until_gone();
}

// Waits until the client disconnects, and then for kLingerMax, so that the container's process has
// time to read the client's last input.
asio::awaitable<void> StreamExchange::wait_until_abandoned() {
  co_await client_.wait_until_gone();
  asio::steady_timer deadline(co_await asio::this_coro::executor, kLingerMax);
  co_await deadline.async_wait(asio::use_awaitable);
}

asio::awaitable<void> StreamExchange::until_first_ends(asio::awaitable<void> output,
                                                       asio::awaitable<void> input) {
  using namespace asio::experimental::awaitable_operators;
  co_await (run_or_close(std::move(output)) || run_then_wait(std::move(input)) ||
            wait_until_abandoned());
}

}  // namespace skep::api
