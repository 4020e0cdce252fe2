// Runs coroutines concurrently and waits for them, with a timeout.
//
// A coroutine that doesn't finish in time keeps running, so each must own what it uses. end()
// rethrows an exception from a coroutine it waits for. A later exception is a bug and propagates
// out of the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <chrono>
#include <memory>
#include <optional>

namespace skep::drivers {

// Copies refer to the same group.
class WaitGroup {
 public:
  using TimePoint = std::chrono::steady_clock::time_point;

  explicit WaitGroup(const boost::asio::any_io_executor& loop);

  // Starts `work` immediately or on the next loop iteration. Like all methods here, call it on the
  // loop.
  void start(boost::asio::awaitable<void> work);
  // Waits until all coroutines have finished or `until` is reached.
  boost::asio::awaitable<void> end(std::optional<TimePoint> until = {});

 private:
  struct State;
  std::shared_ptr<State> state_;
};

}  // namespace skep::drivers
