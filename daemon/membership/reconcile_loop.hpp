// Runs a reconcile function (a step) when its inputs may have changed, and retries it on failure.
//
// If wake() is called during a step, the next step runs after the retry delay, so a step that wakes
// its own loop can't spin. stop() doesn't cancel a running step, which may be between two writes.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <functional>
#include <string>
#include <utility>

#include "core/base/result.hpp"
#include "daemon/base/async/signal.hpp"

namespace skep::membership {

namespace asio = boost::asio;

class ReconcileLoop {
 public:
  using Step = std::function<asio::awaitable<Status>()>;
  using Report = std::function<void(const std::string& message)>;

  explicit ReconcileLoop(asio::any_io_executor loop) : woken_(std::move(loop)) {}

  // Runs until stop(). Calls `report` for each failure that differs from the previous result.
  asio::awaitable<void> run(Step step, Report report);
  // Schedules a reconciliation. It runs later on the event loop, never inside this call.
  void wake() {
    outdated_ = true;
    woken_.notify();
  }
  void stop();
  bool stopped() const { return stopped_; }

 private:
  async::Signal woken_;
  bool outdated_ = false;  // woken since the last step began
  bool stopped_ = false;
};

// The loops that apply changes of the node's role (RoleKeeper) and of the unlock key (SwarmLock).
// They are kept here so that other code can wake them without depending on those classes.
struct ReconcileLoops {
  ReconcileLoop role;
  ReconcileLoop lock;
};

}  // namespace skep::membership
