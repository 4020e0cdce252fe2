// Runs blocking work off the loop: posts the job to the pool, and posts the result back.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/base/async/blocking_work.hpp"

#include <boost/asio/async_result.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <exception>
#include <memory>
#include <utility>

namespace skep::async {

namespace asio = boost::asio;

Status call_catching(const std::function<Status()>& work) {
  try {
    return work();
  } catch (const std::exception& thrown) {
    return fail(ErrorKind::internal, thrown.what());
  }
}

BlockingWork::BlockingWork(size_t threads) : pool_(threads) {}

BlockingWork::~BlockingWork() {
  pool_.join();
}

// Posts the job instead of using co_spawn() on the pool. co_spawn() would deliver a cancellation on
// a pool thread, to an object that the loop may be destroying at the same time.
asio::awaitable<Status> BlockingWork::run(std::function<Status()> work) {
  const auto start = [this](auto handler, asio::any_io_executor loop,
                            std::function<Status()> piece) {
    auto waiting = std::make_shared<decltype(handler)>(std::move(handler));
    asio::post(pool_, [waiting = std::move(waiting), guard = asio::make_work_guard(loop), loop,
                       piece = std::move(piece)]() mutable {
      asio::post(loop, [waiting = std::move(waiting), status = call_catching(piece)]() mutable {
        std::move (*waiting)(std::move(status));
      });
    });
  };
  asio::any_io_executor loop = co_await asio::this_coro::executor;
  co_return co_await asio::async_initiate<const asio::use_awaitable_t<>, void(Status)>(
      start, asio::use_awaitable, std::move(loop), std::move(work));
}

}  // namespace skep::async
