// Decides which handshakes a server works on when it can't keep up with all of them.
//
// A step of a handshake takes most of a millisecond, so only a few run in each iteration of the
// loop. The others wait. Managers go first, so that an election gets through a crowd of nodes. Then
// come handshakes that have begun, so that no work is lost. Of the rest the newest goes first: in
// the order of arrival, each would get its turn just when its client gives up.
//
// A server that isn't busy delays nothing. Runs on the loop; own it with a shared_ptr.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/post.hpp>
#include <compare>
#include <map>
#include <memory>
#include <utility>

#include "daemon/base/async/signal.hpp"

namespace skep::transport {

class HandshakeTurns : public std::enable_shared_from_this<HandshakeTurns> {
 public:
  static constexpr int kStepsPerIteration = 12;

  // The highest goes first.
  struct Rank {
    bool manager = false;
    bool begun = false;
    uint64_t arrival = 0;
    auto operator<=>(const Rank&) const = default;
  };

  explicit HandshakeTurns(boost::asio::any_io_executor loop) : loop_(std::move(loop)) {}

  // Returns when a step may run. To give up earlier, notify `wake`. Requires: no waiter has `rank`.
  boost::asio::awaitable<void> wait(Rank rank, async::Signal& wake) {
    if (taken_ < kStepsPerIteration) co_return take();
    waiting_[rank] = &wake;
    co_await wake.changed();
    waiting_.erase(rank);
  }

 private:
  void take() {
    if (taken_++ == 0) boost::asio::post(loop_, [self = shared_from_this()] { self->refill(); });
  }
  void refill() {
    for (taken_ = 0; taken_ < kStepsPerIteration && !waiting_.empty(); take()) {
      waiting_.extract(std::prev(waiting_.end())).mapped()->notify();
    }
  }

  boost::asio::any_io_executor loop_;
  int taken_ = 0;  // in this iteration
  std::map<Rank, async::Signal*> waiting_;
};

}  // namespace skep::transport
