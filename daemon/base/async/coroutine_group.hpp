// A group of coroutines that are awaited or cancelled together.
//
// Code that starts background coroutines owns a group for them. cancel() makes the next co_await in
// each one throw operation_aborted, which is their normal way to exit. done() waits for all of
// them. Any other exception is a bug; it is logged and ends only that coroutine. Destroying the
// group leaves its coroutines running, so they must then own what they use. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <chrono>
#include <memory>
#include <utility>

#include "daemon/base/clock.hpp"

namespace skep::async {

class CoroutineGroup {
 public:
  explicit CoroutineGroup(boost::asio::any_io_executor loop);
  ~CoroutineGroup();
  CoroutineGroup(const CoroutineGroup&) = delete;
  CoroutineGroup& operator=(const CoroutineGroup&) = delete;

  // Starts `body`, unless cancel() was called.
  void start(boost::asio::awaitable<void> body);
  void cancel();
  bool cancelled() const { return is_cancelled(*state_); }
  // Wraps a callback that may be called after the group's owner has stopped, such as a posted
  // handler. The result does nothing once the group is cancelled or destroyed.
  template <class Callback>
  auto guard(Callback callback) const {
    return [state = state_, callback](auto&&... arguments) -> void {
      if (!is_cancelled(*state)) callback(std::forward<decltype(arguments)>(arguments)...);
    };
  }
  boost::asio::awaitable<void> done();
  // Like done(), but returns at `deadline` at the latest. Unfinished coroutines keep running.
  boost::asio::awaitable<void> done_by(base::MonoTime deadline);

 private:
  struct State;
  static bool is_cancelled(const State& state);

  std::shared_ptr<State> state_;  // shared with the coroutines
};

}  // namespace skep::async
