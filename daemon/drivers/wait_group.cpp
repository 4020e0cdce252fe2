// A counter and a Signal. Unlike async::CoroutineGroup, it may be destroyed before its coroutines
// end, so they share the state.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/wait_group.hpp"

#include <boost/asio/co_spawn.hpp>
#include <cstddef>
#include <exception>
#include <utility>

#include "daemon/base/async/signal.hpp"

namespace skep::drivers {

namespace asio = boost::asio;

struct WaitGroup::State {
  explicit State(const asio::any_io_executor& on) : loop(on), changed(on) {}

  asio::any_io_executor loop;
  async::Signal changed;  // notified when a coroutine ends
  size_t running = 0;
  bool left = false;  // the waiter has left
  std::exception_ptr thrown;
};

WaitGroup::WaitGroup(const asio::any_io_executor& loop) : state_(std::make_shared<State>(loop)) {}

void WaitGroup::start(asio::awaitable<void> work) {
  ++state_->running;
  asio::co_spawn(state_->loop, std::move(work), [state = state_](std::exception_ptr thrown) {
    --state->running;
    if (thrown && state->left) std::rethrow_exception(thrown);
    if (thrown) state->thrown = thrown;
    state->changed.notify();
  });
}

asio::awaitable<void> WaitGroup::end(std::optional<TimePoint> until) {
  const std::shared_ptr<State> state = state_;
  const TimePoint last = until.value_or(TimePoint::max());
  while (state->running > 0 && std::chrono::steady_clock::now() < last) {
    co_await state->changed.changed_within(last - std::chrono::steady_clock::now());
  }
  state->left = true;
  if (state->thrown) std::rethrow_exception(state->thrown);
}

}  // namespace skep::drivers
