// Per-name locks that serialize coroutines modifying the same object.
//
// The locks are neither fair nor recursive: the first waiter to wake proceeds. A lock is released
// when its Guard is destroyed, even if the coroutine was cancelled or never resumed, or the
// NameLocks no longer exists. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "daemon/base/async/signal.hpp"

namespace skep::async {

class NameLocks {
  struct State {
    explicit State(boost::asio::any_io_executor loop) : freed(std::move(loop)) {}
    std::set<std::string> held;
    Signal freed;
  };

 public:
  class Guard {
   public:
    Guard(std::shared_ptr<State> state, std::string name)
        : state_(std::move(state)), name_(std::move(name)) {}
    Guard(Guard&& other) noexcept = default;
    Guard& operator=(Guard&&) = delete;
    ~Guard() {
      if (!state_) return;
      state_->held.erase(name_);
      state_->freed.notify();
    }

   private:
    std::shared_ptr<State> state_;  // empty once moved from
    std::string name_;
  };

  explicit NameLocks(boost::asio::any_io_executor loop)
      : state_(std::make_shared<State>(std::move(loop))) {}

  bool is_held(const std::string& name) const { return state_->held.contains(name); }

  boost::asio::awaitable<Guard> hold(std::string name) {
    const std::shared_ptr<State> state = state_;
    while (state->held.contains(name)) co_await state->freed.changed();
    state->held.insert(name);
    co_return Guard(state, std::move(name));
  }

 private:
  std::shared_ptr<State> state_;
};

}  // namespace skep::async
