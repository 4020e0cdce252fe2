// A group of coroutines that are cancelled together.
//
// Code that starts background coroutines owns a group for them. cancel() makes the next co_await in
// each one throw operation_aborted, which is their normal way to exit. done() waits for all of
// them. Any other exception is a bug; it is logged and ends only that coroutine. The group must
// outlive its coroutines, except when the io_context is destroyed. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <list>

#include "daemon/base/async/signal.hpp"

namespace skep::async {

class CoroutineGroup {
 public:
  explicit CoroutineGroup(boost::asio::any_io_executor loop);

  // Starts `body`, unless cancel() was called.
  void start(boost::asio::awaitable<void> body);
  void cancel();
  boost::asio::awaitable<void> done();

 private:
  boost::asio::any_io_executor loop_;
  std::list<boost::asio::cancellation_signal> members_;
  Signal ended_;
  bool cancelled_ = false;
};

}  // namespace skep::async
