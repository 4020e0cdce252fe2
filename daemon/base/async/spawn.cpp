// Starts background coroutines and logs their exceptions. The completion handler holds spawn()'s
// `owner` argument, which keeps that object alive until the coroutine's frame is destroyed.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/base/async/spawn.hpp"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/multiple_exceptions.hpp>
#include <boost/system/system_error.hpp>

#include "daemon/base/log.hpp"

namespace skep::async {

void spawn(const boost::asio::any_io_executor& loop, boost::asio::awaitable<void> body,
           std::shared_ptr<const void> owner) {
  boost::asio::co_spawn(loop, std::move(body),
                        [owner = std::move(owner)](const std::exception_ptr& failure) {
                          log_unless_cancelled(failure);
                        });
}

void log_unless_cancelled(const std::exception_ptr& failure) {
  if (!failure) return;
  try {
    std::rethrow_exception(failure);
  } catch (const boost::asio::multiple_exceptions& both) {  // of `a && b` or `a || b`
    log_unless_cancelled(both.first_exception());
  } catch (const boost::system::system_error& error) {
    if (error.code() == boost::asio::error::operation_aborted) return;
    base::log_error("async", "a coroutine ended with " + std::string(error.what()));
  } catch (const std::exception& error) {
    base::log_error("async", "a coroutine ended with " + std::string(error.what()));
  }
}

}  // namespace skep::async
